# A new node that is its own seed contacts no other one, and those resolve the names of the seeds only when they are asked to.
run_nodetool reloadseeds || failed "the seeds were not reloaded"
