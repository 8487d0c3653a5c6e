#!/bin/sh
# tantivy 0.27.0: a power loss on real ext4 takes a commit that has returned.
# Needs pip install tantivy. Fails if the bug is there.
. "$(dirname "$0")/setup.sh"
mount_ext4
python3 - <<'END'
import tantivy
index = tantivy.Index(tantivy.SchemaBuilder().add_text_field("text").build(), "disk")
writer = index.writer()
for text in ("first", "second"):
    writer.add_document(tantivy.Document(text=text))
    writer.commit()
END
cut_power
restore_power
python3 - <<'END'
import tantivy
found = tantivy.Index.open("disk").searcher().num_docs
assert found == 2, f"2 documents were committed, {found} found"
END
