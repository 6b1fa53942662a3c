"""Functions' stacks: their objects are data, so a comparison and some requests bring them about.

`stacks` takes a stack and carries out an update: the recorded state is compared with what is
declared, and the API server is called (`objects`). The state is Pulumi's own: `pulumi` and `python -m engine`
read it and go on with it. `records` reads what a stack says of its function.
"""
