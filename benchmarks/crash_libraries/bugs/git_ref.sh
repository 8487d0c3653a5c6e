#!/bin/sh
# git with core.fsync=all: a power loss on real ext4 takes a commit that was reported.
# Fails if the bug is there.
. "$(dirname "$0")/setup.sh"
mount_ext4
git="git -C disk -c core.fsync=all -c user.name=load -c user.email=load@example.org"
$git init --quiet
$git commit --allow-empty -m first
sync -f disk
$git commit --allow-empty -m second
cut_power
restore_power
find disk/.git -name '*.lock'
$git log --oneline
$git log --oneline | grep -q second
