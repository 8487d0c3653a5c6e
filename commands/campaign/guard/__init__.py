"""``reprise guard``: test a change against the bugs that the nights know, and against its base."""
