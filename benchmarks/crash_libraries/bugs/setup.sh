# For the scripts beside it. It enters a temporary folder, which is removed at the end.
set -e
rust=$(cd "$(dirname "$0")/../rust" && pwd)
top=$(mktemp -d)
trap 'cd /; if mountpoint -q "$top/disk"; then umount "$top/disk"; fi; rm -r "$top"' EXIT
cd "$top"

# Builds bin/load with this crate. Needs cargo.
build() {
    cargo install --quiet --locked --path "$rust" --features "$1" --root . \
        --target-dir "${CARGO_TARGET_DIR:-target}"
}

# Makes the folder disk a new ext4. Needs root.
mount_ext4() {
    mkdir disk
    mkfs.ext4 -q image 64M >/dev/null
    mount -o loop image disk
}

# EXT4_IOC_SHUTDOWN without a flush of the journal, as in the kernel's own crash tests.
cut_power() {
    python3 -c 'import fcntl, os; fcntl.ioctl(os.open("disk", 0), 0x8004587D, b"\2\0\0\0")'
}

restore_power() {
    umount disk
    cp image after
    mount -o loop after disk
}
