"""Every crash state of any program: ``explore --run``.

==============  ====================================================================================
`request`       checks what the user asks for
`steps`         starts the commands or functions prepare, run and check
`step_secrets`  what is masked in their commands and their output
`late_imports`  finds what libraries import only when they are used
`workplace`     the folder in which one worker runs them
`first_run`     the run without a crash, and what it tells about the steps
`trials`        a worker's tasks: a check, a second run, a run with an error
`workers`       a process for each core
`exploration`   what is tried in which order, and the verdict
`storing`       runs it in a folder of the store
`accepted`      the file of known causes
`stored_causes` keeps the user's files with a cause, and checks it again
==============  ====================================================================================
"""
