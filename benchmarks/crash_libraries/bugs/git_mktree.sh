#!/bin/sh
# git mktree ignores core.fsync: a power loss on real ext4 leaves a branch with an empty tree file.
# Fails if the bug is there.
. "$(dirname "$0")/setup.sh"
mount_ext4
git="git -C disk -c core.fsync=all -c user.name=load -c user.email=load@example.org"
$git init --quiet
sync -f disk
blob=$(echo text | $git hash-object -w --stdin)
tree=$(printf '100644 blob %s\tfile\n' "$blob" | $git mktree)
$git update-ref HEAD "$($git commit-tree -m first "$tree")"
sync disk # commits the journal, as ext4 does every five seconds
cut_power
restore_power
$git fsck
