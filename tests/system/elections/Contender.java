// The contender in Java. The script `run` describes what it prints.

void main() throws Exception {
    long offset = System.currentTimeMillis() - System.nanoTime() / 1_000_000;
    while (true) {
        try (var lock = Fenced.lock("job")) {
            IO.println("began " + lock.fence + " " + (offset + System.nanoTime() / 1_000_000));
            var step = new ProcessBuilder("./step", Long.toString(lock.fence)).inheritIO();
            while (lock.isAlive() && step.start().waitFor() == 0) {}
            IO.println("ended " + lock.fence + " " + (offset + Math.min(System.nanoTime(), lock.deadline) / 1_000_000));
        }
    }
}
