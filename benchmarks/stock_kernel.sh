#!/usr/bin/env bash
# Boots Debian's stock kernel in QEMU, and runs a script there as root:
#
#     benchmarks/stock_kernel.sh amd64|arm64 SCRIPT [OPTIONS OF QEMU]
#
# The guest has this working tree in /opt/reprise, the command `reprise`, Redis, and the ordinary
# user `user`. It has no network, and forgets all that it writes. Its processor is emulated, so it
# is also a very slow machine. Output and exit code are those of the script.
#
# This needs root on Debian 12. The first call fetches QEMU and builds the guest's disk; both are
# kept in $TMPDIR/reprise-stock-kernel.
set -euo pipefail

give_up() {
    echo "stock_kernel.sh: $1" >&2
    exit 254
}

case ${1-} in
amd64) machine=x86_64 console=ttyS0 board=(-cpu max) ;;
arm64) machine=aarch64 console=ttyAMA0 board=(-M virt -cpu cortex-a72) ;;
*) give_up "the first argument must be amd64 or arm64" ;;
esac
[ -r "${2-}" ] || give_up "the second argument must be a script for the guest"
[ "$(id -u)" = 0 ] || give_up "only root can build the guest's disks"
arch=$1 script=$2
shift 2
checkout=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
cache=${TMPDIR:-/tmp}/reprise-stock-kernel

install_tools() {
    local pair missing=()
    for pair in mmdebstrap:mmdebstrap depmod:kmod cpio:cpio \
        mke2fs:e2fsprogs rsync:rsync /usr/bin/python3.11:python3.11; do
        command -v "${pair%:*}" >/dev/null || missing+=("${pair#*:}")
    done
    [ ${#missing[@]} != 0 ] || return 0
    echo "installing ${missing[*]}"
    apt-get update -qq
    DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-remove --no-install-recommends "${missing[@]}" >/dev/null
}

# unpack FOLDER OPTIONS: packages are not installed. So no program of another processor has to run
# here, and QEMU does not conflict with a release that this machine has.
unpack() {
    local sources=/etc/apt/sources.list.d/debian.sources
    [ -e "$sources" ] || sources=/etc/apt/sources.list
    mmdebstrap --quiet --variant=extract --aptopt='Acquire::Check-Valid-Until "false"' "${@:2}" \
        bookworm "$1" <"$sources"
}

make_disk_of_debian() {
    local packages=(
        base-files bash dash coreutils util-linux mount procps grep sed libc-bin kmod busybox-static
        python3 fuse3 nftables iptables iproute2 binutils redis-server "linux-image-$arch"
    )
    unpack "$root" --arch="$arch" --include="${packages[*]}"
    version=$(ls "$root/lib/modules")
    depmod -b "$root" "$version"
    # No case needs these two clients, which lack a wheel for some guest.
    grep -vE '^(asynctnt|pysyncobj)==' "$checkout/requirements.lock" >"$scratch/requirements.txt"
    "$checkout/.venv/bin/python" -m pip install --quiet --only-binary :all: --no-compile \
        --target "$root/usr/local/lib/python3.11/dist-packages" --python-version 3.11 \
        --platform "manylinux_2_28_$machine" --platform "manylinux2014_$machine" \
        -c "$checkout/requirements-dev.lock" -r "$scratch/requirements.txt" \
        hypothesis pytest pytest-timeout pytest-xdist
    /usr/bin/python3.11 -m compileall -qq -x /tests/ -s "$root" -p / "$root"/usr/{,local/}lib/python3.11
    mkdir -p "$root"/{proc,sys,dev,run,root,opt}
    mke2fs -q -t ext4 -d "$root" "$scratch/base/disk" 4G
    cp "$root/boot/vmlinuz-$version" "$scratch/base/kernel"
}

# The stock kernel has its disks and ext4 as modules.
make_initrd() {
    local module first=$scratch/initramfs
    mkdir -p "$first"/{bin,dev,new,modules}
    cp "$root/bin/busybox" "$first/bin/"
    printf '#!/bin/busybox sh\n/bin/busybox --install -s /bin\nmount -t devtmpfs dev /dev\n' >"$first/init"
    for module in $(modprobe -d "$root" -S "$version" -a --show-depends virtio_pci virtio_blk crc32c_generic ext4 |
        awk '$1 == "insmod" && !seen[$2]++ {print $2}'); do
        cp "$module" "$first/modules/"
        echo "insmod /modules/${module##*/} 2>/dev/null" >>"$first/init"
    done
    cat >>"$first/init" <<'INIT'
until [ -e /dev/vdb ]; do sleep 1; done
mount -t ext4 /dev/vda /new
mount -t ext4 /dev/vdb /new/opt
exec switch_root /new /bin/bash /opt/start
INIT
    chmod +x "$first/init"
    (cd "$first" && find . | cpio --quiet -o -H newc) >"$scratch/base/initrd"
}

# Python is compiled here, where that is many times faster.
make_disk_of_checkout() {
    local opt=$scratch/opt
    mkdir -p "$opt/reprise"
    git -C "$checkout" ls-files -z --cached --others --exclude-standard |
        rsync -a --chmod=a+rX --from0 --files-from=- --ignore-missing-args "$checkout" "$opt/reprise"
    /usr/bin/python3.11 -m compileall -q -s "$scratch" -p / -x /templates/ "$opt"/reprise/*.py \
        "$opt"/reprise/{cluster,commands,harness,installation,nemesis,reports,workloads,tests/support}
    cat "$script" >"$opt/script"
    cat >"$opt/start" <<'START'
export PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LANG=C.UTF-8
mount -t proc proc /proc
mount -t sysfs sys /sys
mount -t cgroup2 cgroup /sys/fs/cgroup
mount -t devtmpfs dev /dev
mount -t tmpfs run /run
mount --mkdir -t devpts pts /dev/pts
mount --mkdir -t tmpfs shm /dev/shm
ln -s /proc/self/fd /dev/fd
ip link set lo up

# What the packages would have done at their installation.
printf 'root:x:0:0::/root:/bin/bash\nuser:x:1000:1000::/home/user:/bin/bash\n' >/etc/passwd
printf 'root:x:0:\nuser:x:1000:\n' >/etc/group
echo '127.0.0.1 localhost' >/etc/hosts
install -d -o user -g user /home/user
install -d -m 1777 /tmp
ln -sf /proc/self/mounts /etc/mtab
for name in iptables{,-save,-restore}; do ln -s xtables-nft-multi "/usr/sbin/$name"; done
ldconfig
modprobe fuse
chmod 666 /dev/fuse
chmod u+s /bin/fusermount3

echo /opt/reprise/src >/usr/local/lib/python3.11/dist-packages/reprise.pth
printf '#!/bin/sh\nexec python3 -P /opt/reprise/commands/cli/__main__.py "$@"\n' >/usr/bin/reprise
chmod +x /usr/bin/reprise

stty -onlcr
cd /home/user
bash /opt/script </dev/null 2>&1 | cat
echo "${PIPESTATUS[0]}" >/dev/vdc
busybox poweroff -f
START
    mke2fs -q -t ext4 -d "$opt" "$scratch/checkout" 512M >/dev/null
}

install_tools >&2
mkdir -p -m 700 "$cache"
[ -O "$cache" ] || give_up "$cache belongs to somebody else; set TMPDIR"
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
chmod 755 "$scratch" # apt downloads as a user of its own
root=$scratch/root

qemu=$cache/qemu
if ! [ -d "$qemu" ]; then
    unpack "$scratch/qemu" --include=qemu-system-x86,qemu-system-arm >&2
    mv -T "$scratch/qemu" "$qemu"
fi
recipe=$(declare -f make_disk_of_debian make_initrd | cat - "$checkout"/requirements*.lock | sha256sum)
base=$cache/$arch-${recipe:0:12}
if ! [ -d "$base" ]; then
    echo "building $base" >&2
    mkdir "$scratch/base"
    make_disk_of_debian >&2
    make_initrd
    rm -rf "${cache:?}/$arch"-*
    mv -T "$scratch/base" "$base"
fi
make_disk_of_checkout
truncate -s 4096 "$scratch/code"

# Page table isolation would empty QEMU's cache of addresses at each system call.
kernel_options="console=$console loglevel=1 panic=-1 mitigations=off"
cores=$(($(nproc) > 1 ? 2 : 1))
libraries=lib/$(uname -m)-linux-gnu
rm -f "$qemu/$libraries"/lib[cm].so.6 # they must match this machine's loader
LD_LIBRARY_PATH=$qemu/usr/$libraries:$qemu/$libraries QEMU_MODULE_DIR=$qemu/usr/$libraries/qemu \
    "$qemu/usr/bin/qemu-system-$machine" -L "$qemu/usr/share/qemu" -L "$qemu/usr/share/seabios" \
    "${board[@]}" -accel tcg -m 3G -smp "$cores" -nic none -no-reboot \
    -display none -monitor none -serial stdio \
    -kernel "$base/kernel" -initrd "$base/initrd" -append "$kernel_options" \
    -drive "file=$base/disk,format=raw,if=virtio,snapshot=on" \
    -drive "file=$scratch/checkout,format=raw,if=virtio,cache=unsafe" \
    -drive "file=$scratch/code,format=raw,if=virtio" "$@" </dev/null
code=$(tr -d '\0' <"$scratch/code")
[ -n "$code" ] || give_up "the guest stopped before the end of the script"
exit "$code"
