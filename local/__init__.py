"""`python -m local run | demo | deploy`: runs the emulator with a complete environment in it.

Only the modules that start the emulator import it. The other modules interact with it through HTTP and
processes.
"""
