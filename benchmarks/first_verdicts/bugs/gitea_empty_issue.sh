#!/bin/sh
# Gitea: during a clean stop, a new issue is answered with 201 Created and an empty issue, number 0.
# Needs gitea, git and curl, and a user other than root. Fails if the bug is there.
set -eu
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
export HOME="$folder" GITEA_WORK_DIR="$folder"
mkdir -p custom/conf
cat >custom/conf/app.ini <<END
RUN_USER = $(id -un)
[server]
PROTOCOL = http+unix
HTTP_ADDR = $folder/http
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
END
gitea migrate >gitea.log
gitea admin user create --username owner --password throwaway --email owner@example.com >>gitea.log
token=$(gitea admin user generate-access-token --username owner --scopes all --raw | tail -n 1)
post() {
    curl -sf --unix-socket http -H "Authorization: token $token" "http://gitea/api/v1/$1" --json "$2"
}

for round in $(seq 100); do
    gitea web >>gitea.log 2>&1 &
    server=$!
    until post user/repos "{\"name\": \"project$round\"}" >/dev/null; do sleep 0.2; done
    for client in 1 2 3 4 5 6 7 8; do
        while post "repos/owner/project$round/issues" '{"title": "one"}'; do :; done >"$client.json" &
    done
    sleep 1
    kill -TERM "$server"
    wait
    if grep -h '"number":0,' ./*.json; then
        echo "round $round: that was the body of a 201"
        exit 1
    fi
done
