// The least that a replicated write can cost: each server receives it, writes it, syncs it and answers, on one thread.
//
//   floor PORT ADDRESS                 a follower
//   floor PORT ADDRESS FOLLOWER...     the leader; it listens once it has reached its followers
//
// The log is the file `log` of the working directory. The leader gives every request the same HTTP response, and serves
// one connection at a time. Nothing is parsed: on loopback, a small message that is sent at once arrives at once.
// This is not a Go program, because the threads of Go's runtime would add their own wake-ups.

#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { MESSAGE_BYTES = 4096, LOG_BYTES = 4 << 20, MAX_FOLLOWERS = 8 };

static const char RESPONSE[] = "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\ntrue";
static const char ACKNOWLEDGEMENT[] = "+";

static char message[MESSAGE_BYTES];

static ssize_t must(ssize_t result, const char *what) {
    if (result < 0) err(1, "%s", what);
    return result;
}

static struct sockaddr_in endpoint(const char *address, const char *port) {
    struct sockaddr_in result = {.sin_family = AF_INET, .sin_port = htons(atoi(port))};
    if (inet_pton(AF_INET, address, &result.sin_addr) != 1) errx(2, "%s is not an IPv4 address", address);
    return result;
}

// Accepted sockets inherit TCP_NODELAY.
static int new_socket(void) {
    int result = must(socket(AF_INET, SOCK_STREAM, 0), "socket"), on = 1;
    must(setsockopt(result, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on), "setsockopt");
    return result;
}

static int reach(struct sockaddr_in follower) {
    for (;; usleep(10000)) {
        int connection = new_socket();
        if (connect(connection, (struct sockaddr *)&follower, sizeof follower) == 0) return connection;
        close(connection);
    }
}

// All blocks are written beforehand, so that a sync has no metadata to write.
static int create_log(void) {
    int file = must(open("log", O_WRONLY | O_CREAT | O_EXCL, 0600), "open");
    for (off_t at = 0; at < LOG_BYTES; at += MESSAGE_BYTES) must(pwrite(file, message, MESSAGE_BYTES, at), "write");
    must(fsync(file), "sync");
    return file;
}

static void append(int file, ssize_t size) {
    static off_t end;
    if (end + size > LOG_BYTES) end = 0;
    end += must(pwrite(file, message, size, end), "write");
    must(fdatasync(file), "sync");
}

int main(int argc, char **argv) {
    int count = argc - 3, followers[MAX_FOLLOWERS];
    if (count < 0 || count > MAX_FOLLOWERS) errx(2, "usage: floor PORT ADDRESS [FOLLOWER...]");
    int file = create_log();
    for (int i = 0; i < count; i++) followers[i] = reach(endpoint(argv[3 + i], argv[1]));

    struct sockaddr_in own = endpoint(argv[2], argv[1]);
    int listener = new_socket();
    must(bind(listener, (struct sockaddr *)&own, sizeof own), "bind");
    must(listen(listener, 8), "listen");

    const char *answer = count ? RESPONSE : ACKNOWLEDGEMENT;
    for (;;) {
        int client = must(accept(listener, NULL, NULL), "accept");
        for (ssize_t size; (size = recv(client, message, MESSAGE_BYTES, 0)) > 0;) {
            for (int i = 0; i < count; i++) must(send(followers[i], message, size, MSG_NOSIGNAL), "send");
            append(file, size);
            for (int i = 0; i < count; i++)
                if (recv(followers[i], message, 1, 0) != 1) errx(1, "the follower %s has ended", argv[3 + i]);
            send(client, answer, strlen(answer), MSG_NOSIGNAL);
        }
        close(client);
    }
}
