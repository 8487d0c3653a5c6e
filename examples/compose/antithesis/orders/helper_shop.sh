# What the commands share. Faults may keep the database from answering, which is no failure.

# A database without power closes no connection, so only a timeout ends the wait.
db() {
    timeout 5 redis-cli -e -h db "$@"
}

# assert TYPE MESSAGE COMMAND...: reports whether the command succeeds, as an SDK would.
assert() {
    type=$1 message=$2
    shift 2
    if "$@"; then condition=true; else condition=false; fi
    printf '{"antithesis_assert": {%s, %s, %s}}\n' \
        "\"id\": \"$message\", \"message\": \"$message\", \"assert_type\": \"$type\"" \
        "\"condition\": $condition" '"hit": true, "must_hit": true' \
        >>"${ANTITHESIS_OUTPUT_DIR:-/tmp}/sdk.jsonl"
}

# Exits with 1 unless these stored orders include all that were acknowledged.
require_all_in() {
    if lost=$(grep -vxF -e "$1" /tmp/acknowledged); then
        echo "acknowledged orders are lost:" $lost
        exit 1
    fi
}
