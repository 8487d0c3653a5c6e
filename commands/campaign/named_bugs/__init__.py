"""Work on a bug of the nightly runs by its name: find its reproducer, get its commit, accept it."""
