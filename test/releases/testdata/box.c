// box is the only program in the image of the upgrade tests. It's in C because the image is in each archive of test data three times.
//
//	box                  answers on port 8080, and prints TEXT for a request of /say/TEXT
//	box cat FILE         prints FILE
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
	char request[8192] = "", text[256];
	if (read(conn, request, sizeof request - 1) <= 0)
		return;
	if (sscanf(request, "GET /say/%255s", text) == 1)
		dprintf(1, "%s\n", text);
	dprintf(conn, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n");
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
	if (argc == 3 && strcmp(argv[1], "cat") == 0) {
		char text[65536];
		ssize_t size = read(open(argv[2], O_RDONLY), text, sizeof text);
		return size < 0 || write(1, text, size) != size;
	}
	if (argc == 3 && strcmp(argv[1], "say") == 0)
		return puts(argv[2]) < 0;
	if (argc == 4 && strcmp(argv[1], "write") == 0) {
		int file = open(argv[2], O_WRONLY | O_CREAT | O_TRUNC, 0644);
		return dprintf(file, "%s", argv[3]) < 0 || fsync(file) != 0;
	}
	return argc == 1 ? serve() : 2;
}
