// The candidates of the scenario `elections`, for ZooKeeper. harness/candidates.py describes the commands and the events.

import module java.base;

import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.leader.LeaderLatchListener;
import org.apache.curator.retry.ExponentialBackoffRetry;

final Map<String, CuratorFramework> clients = new HashMap<>();
final Map<String, LeaderLatch> latches = new HashMap<>();

/** The argument is the session's timeout in seconds. */
void main(String[] arguments) throws Exception {
    var timeout = Duration.ofSeconds(Long.parseLong(arguments[0]));
    IO.println("ready");
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) {
        var words = line.split(" ");
        String name = words[1], election = words[2], server = words[3];
        switch (words[0]) {
            case "campaign" -> campaign(name, election, clients.computeIfAbsent(name, _ -> connect(name, server, timeout)));
            case "resign" -> {
                report("resigns", name);
                latches.remove(name).close();
            }
            default -> throw new IllegalArgumentException("invalid command " + line);
        }
    }
}

/** Each candidate has its own client, as if it were a program of its own. It keeps it from one campaign to the next. */
CuratorFramework connect(String name, String server, Duration timeout) {
    var client = CuratorFrameworkFactory.builder()
        .connectString(server)
        // With the tracker, Curator would replace this server with all that ZooKeeper's configuration names.
        .ensembleTracker(false)
        .sessionTimeoutMs((int) timeout.toMillis())
        .retryPolicy(new ExponentialBackoffRetry(1000, 3))
        // ZooKeeper's client has two threads. With Curator's too, 10,000 clients would exceed a usual kernel.pid_max.
        .threadFactory(Thread.ofVirtual().factory())
        .build();
    client.getConnectionStateListenable().addListener((_, state) -> {
        if (!state.isConnected()) IO.println("fails " + name + " the connection is " + state);
    });
    client.getUnhandledErrorListenable().addListener((message, _) -> IO.println("fails " + name + " " + message));
    client.start();
    return client;
}

void campaign(String name, String election, CuratorFramework client) throws Exception {
    var latch = new LeaderLatch(client, "/" + election);
    latch.addListener(new LeaderLatchListener() {
        @Override
        public void isLeader() {
            report("leads", name);
        }

        // The listener of the connection reports the cause.
        @Override
        public void notLeader() {}
    });
    latches.put(name, latch);
    latch.start();
}

void report(String event, String name) {
    long now = ChronoUnit.MICROS.between(Instant.EPOCH, Instant.now());
    IO.println(event + " " + name + " " + now);
}
