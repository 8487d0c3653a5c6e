"""Makes sure that the workers of a scheduler test the program which the user has here.

* `inventory`: what a program consists of, with hashes. Both sides take it in the same way.
* `sender`: what the search sends, and whether it believes a worker's reply.
* `receiver`: on a worker, starts one `sandbox` process for each search.
* `sandbox`: shows the sent files at their original paths, and makes the calls.
"""
