// box is the only program in the image of the upgrade tests. It's in C because the image is in each archive of test data three times.
//
//	box                  serves every file of the container on port 8080, and prints TEXT for a request of /say/TEXT
//	box say TEXT         prints TEXT
//	box write FILE TEXT  writes TEXT to FILE
#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static void answer(int conn) {
	char request[8192] = "", path[256], body[65536];
	if (read(conn, request, sizeof request - 1) <= 0 || sscanf(request, "GET %255s", path) != 1)
		return;

	ssize_t size = 0;
	if (strncmp(path, "/say/", 5) == 0) {
		dprintf(1, "%s\n", path + 5);
	} else if (strcmp(path, "/") != 0) {
		int file = open(path, O_RDONLY);
		size = read(file, body, sizeof body);
		close(file);
	}

	dprintf(conn, "HTTP/1.1 %s\r\nConnection: close\r\nContent-Length: %zd\r\n\r\n", size < 0 ? "404 Not Found" : "200 OK",
		size < 0 ? 0 : size);
	if (size > 0)
		write(conn, body, size);
}

static void stop(int signal) { _exit(0); }

static int serve(void) {
	struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(8080)};
	int listener = socket(AF_INET, SOCK_STREAM, 0);
	if (bind(listener, (struct sockaddr *)&address, sizeof address) != 0 || listen(listener, 64) != 0)
		return 1;

	signal(SIGTERM, stop);
	signal(SIGCHLD, SIG_IGN);
	for (;;) {
		int conn = accept(listener, NULL, NULL);
		if (conn >= 0 && fork() == 0) {
			answer(conn);
			return 0;
		}
		close(conn);
	}
}

int main(int argc, char **argv) {
	if (argc == 3 && strcmp(argv[1], "say") == 0)
		return puts(argv[2]) < 0;
	if (argc == 4 && strcmp(argv[1], "write") == 0) {
		int file = open(argv[2], O_WRONLY | O_CREAT | O_TRUNC, 0644);
		return dprintf(file, "%s", argv[3]) < 0 || fsync(file) != 0;
	}
	return argc == 1 ? serve() : 2;
}
