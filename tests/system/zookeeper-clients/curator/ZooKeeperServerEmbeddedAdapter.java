package org.apache.curator.test;

import java.io.IOException;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.stream.Collectors;

/** Replaces the class with which TestingServer and TestingCluster start ZooKeeper. It starts quorate instead. */
public class ZooKeeperServerEmbeddedAdapter implements ZooKeeperMainFace {
    private volatile Process process;
    private volatile int port;

    @Override
    public void start(QuorumPeerConfigBuilder builder) {
        try {
            var settings = builder.buildProperties();
            port = Integer.parseInt(settings.getProperty("clientPort"));
            if (port == 0) {
                port = InstanceSpec.getRandomPort();
                settings.setProperty("clientPort", Integer.toString(port));
            }
            var config = Files.createDirectories(Path.of(settings.getProperty("dataDir"))).resolve("zoo.cfg");
            Files.write(config, settings.entrySet().stream().map(Object::toString).collect(Collectors.toList()));

            var command = new ProcessBuilder(System.getProperty("quorate.server"), config.toString()).inheritIO();
            // The tests of containers and TTLs shorten this, as they do for ZooKeeper.
            command.environment().put("REAP_INTERVAL_MS", System.getProperty("znode.container.checkIntervalMs", ""));
            process = command.start();

            // The members of a cluster start one after the other, so only a lone server can be awaited as the leader.
            boolean alone = settings.stringPropertyNames().stream().noneMatch(key -> key.startsWith("server."));
            while (!(alone ? answers("srvr", "Mode: ") : answers("ruok", "imok"))) {
                if (!process.isAlive()) {
                    throw new IOException("quorate has ended with " + process.exitValue());
                }
                Thread.sleep(20);
            }
        } catch (Exception error) {
            kill();
            throw new FailedServerStartException(error);
        }
    }

    private boolean answers(String word, String part) {
        try (var socket = new Socket("127.0.0.1", port)) {
            socket.setSoTimeout(5000);
            socket.getOutputStream().write(word.getBytes());
            return new String(socket.getInputStream().readAllBytes()).contains(part);
        } catch (IOException error) {
            return false;
        }
    }

    @Override
    public int getClientPort() {
        return port;
    }

    @Override
    public void kill() {
        if (process != null) {
            process.destroyForcibly().onExit().join();
        }
    }

    @Override
    public void close() {
        if (process != null) {
            process.destroy();
            process.onExit().join();
        }
    }
}
