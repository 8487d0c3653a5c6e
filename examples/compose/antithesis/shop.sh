#!/bin/sh
echo '{"antithesis_setup": {"status": "complete", "details": null}}' \
    >>"${ANTITHESIS_OUTPUT_DIR:-/tmp}/sdk.jsonl"
exec sleep infinity
