"""The contender in Python. The script `run` describes what it prints."""

import subprocess
import time

import fenced

OFFSET = time.time() - fenced.now()

while True:
    with fenced.lock("job") as lock:
        print("began", lock.fence, int((OFFSET + fenced.now()) * 1000), flush=True)
        while lock.is_alive() and subprocess.call(["./step", str(lock.fence)]) == 0:
            pass
        print("ended", lock.fence, int((OFFSET + min(fenced.now(), lock.deadline)) * 1000), flush=True)
