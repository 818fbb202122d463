import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.state.ConnectionState;
import org.apache.curator.retry.RetryForever;

/** The holder of a lock and its rival. Arguments: the holder's servers, the rival's servers, and the lock's path. */
class Contenders {
    public static void main(String[] args) throws Exception {
        CuratorFramework holder = connect(args[0]), rival = connect(args[1]);
        holder.getConnectionStateListenable().addListener((client, state) -> {
            if (state == ConnectionState.SUSPENDED) report("suspended");
        });
        new InterProcessMutex(holder, args[2]).acquire();
        report("waiting");
        new InterProcessMutex(rival, args[2]).acquire();
        report("acquired");
        Thread.currentThread().join();
    }

    static CuratorFramework connect(String servers) throws Exception {
        // With the tracker, Curator would replace these servers with all that ZooKeeper's configuration names.
        var client = CuratorFrameworkFactory.builder().connectString(servers).ensembleTracker(false)
            .sessionTimeoutMs(4000).connectionTimeoutMs(4000).retryPolicy(new RetryForever(100)).build();
        client.start();
        client.blockUntilConnected();
        int timeout = client.getZookeeperClient().getZooKeeper().getSessionTimeout();
        if (timeout != 4000) throw new IllegalStateException("the session's timeout is " + timeout);
        return client;
    }

    /** On Linux, this is the clock of Python's `time.monotonic`. */
    static void report(String what) {
        long now = System.nanoTime();
        System.out.println(what + " " + now);
    }
}
