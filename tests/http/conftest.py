import signal

# Unwinds as Ctrl-C does, so that the fixtures end their processes.
signal.signal(signal.SIGTERM, signal.default_int_handler)
