#!/bin/sh
# The load of load.py for git with core.fsync=all: prepare FOLDER | run FOLDER COMMITS | check FOLDER OUTPUT.
set -e
export GIT_DIR="$2/db" GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1

case $1 in
prepare)
    git init --quiet --bare --template= --initial-branch=main
    git config core.fsync all
    git config user.name load
    git config user.email load@example.org
    git update-ref HEAD "$(git commit-tree -m empty "$(git mktree </dev/null)")"
    ;;
run)
    first=$(git rev-list --count HEAD)
    for number in $(seq $((first - 1)) $((first + $3 - 2))); do
        size=$(echo 20 700 9000 | cut -d ' ' -f $((number % 3 + 1)))
        blob=$(printf "%-${size}s" "$number" | git hash-object -w --stdin)
        tree=$(printf '100644 blob %s\tvalue\n' "$blob" | git mktree)
        git update-ref HEAD "$(git commit-tree -p HEAD -m "$number" "$tree")"
        echo "done $number"
        [ $((number % 4)) != 3 ] || git gc --quiet
    done
    ;;
check)
    git fsck --no-dangling
    if [ "$(git rev-list --count HEAD)" -le "$(wc -l <"$3")" ]; then
        echo "acknowledged transactions are lost" >&2
        exit 1
    fi
    ;;
esac
