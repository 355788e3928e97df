// lattice-init is process 1 of a container. It runs the app, passes signals on to it, and collects
// processes whose parent has ended.
//
//	lattice-init [-stdin | -tty] -- COMMAND ARGS…
//	lattice-init -check -- COMMAND ARGS…
//	lattice-init -userns OWNER
//	lattice-init -wake TEXT
//
// With -stdin, the app's input never ends; with -tty, it is a terminal.
//
// When the container is stopped, only the app gets the signal, because some apps stop their other
// processes themselves, and in order. What is left once the app has ended gets the signal then, and
// process 1 waits for it. So an app that was started by a shell script ends properly, although the
// shell passes nothing on.
//
// With -check, it runs a command beside the app, and leaves none of its processes behind.
//
// With -userns, it runs on the host: it enters a new user namespace that belongs to the user ID OWNER,
// closes its standard error, and waits until its input ends.
//
// With -wake, it runs on the host beside a frozen container, and thaws it if Lattice can't: once its input has
// ended and file 5 is readable or not open, or when it gets SIGTERM, it writes TEXT to file 4. It ends
// without that as soon as file 3 is readable.
//
// It is in C because there is one in each container, and it should cost nothing.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/wait.h>
#include <termios.h>
#include <time.h>
#include <unistd.h>

// Exit codes, like in shells.
enum { FAILED = 1, USAGE = 2, NOT_EXECUTABLE = 126, NOT_FOUND = 127 };

static pid_t app;
static int stop_signal; // sent to processes that outlive the app; if 0, they are killed with the container

static int failed(const char *what) {
	dprintf(2, "lattice-init: %s: %s\n", what, strerror(errno));
	return FAILED;
}

// execute replaces this process by the command. Unlike execvp, it gives a program for another
// platform to no shell.
static int execute(char **command) {
	const char *path = getenv("PATH");
	int error = ENOENT, exists = 0;
	if (strchr(command[0], '/') || !path) {
		execv(command[0], command);
		error = errno;
		exists = !access(command[0], F_OK);
	} else {
		char file[PATH_MAX];
		while (*path && (error == ENOENT || error == EACCES)) {
			int length = strcspn(path, ":");
			snprintf(file, sizeof file, "%.*s/%s", length, path, command[0]);
			execv(file, command);
			if (errno != ENOENT && errno != ENOTDIR)
				error = errno;
			exists |= !access(file, F_OK);
			path += length + (path[length] == ':');
		}
	}
	const char *why = strerror(error);
	if (error == ENOEXEC)
		why = "it can't run on this platform: build the image for it, and start scripts with #!";
	else if (error == ENOENT && exists)
		why = "the interpreter or loader that it needs is not in the image: if it's a script, check its first line";
	dprintf(2, "can't run %s: %s\n", command[0], why);
	return error == ENOENT ? NOT_FOUND : NOT_EXECUTABLE;
}

// reads_pipe returns whether the input of a process is a pipe. Such a process, as in APP | tee LOG,
// ends when the others have.
static int reads_pipe(pid_t pid) {
	char name[32], target[5];
	snprintf(name, sizeof name, "/proc/%d/fd/0", pid);
	return readlink(name, target, sizeof target) == sizeof target && !memcmp(target, "pipe:", sizeof target);
}

// pass_on sends the stop signal to the processes whose parent has ended. Each gets it once: many
// programs give up their work at the second one. Unless all is set, those that read a pipe don't get
// it. It returns whether only such are left.
static int pass_on(int all) {
	static pid_t told[1024];
	static size_t count;
	FILE *children = fopen("/proc/thread-self/children", "re");
	if (!children) { // not all kernels have it
		kill(-app, stop_signal);
		return 0;
	}
	int readers = 0, others = 0;
	pid_t pid;
	while (fscanf(children, "%d", &pid) == 1) {
		if (!all && reads_pipe(pid)) {
			readers++;
			continue;
		}
		others++;
		size_t i = 0;
		while (i < count && told[i] != pid)
			i++;
		if (i < count && stop_signal != SIGKILL)
			continue;
		kill(pid, stop_signal);
		if (i == count && count < sizeof told / sizeof *told)
			told[count++] = pid;
	}
	fclose(children);
	return readers && !others;
}

// copy_output copies what the app has written to its terminal. It returns 0 at the end.
static int copy_output(int terminal) {
	char text[4096];
	ssize_t left = read(terminal, text, sizeof text), done;
	if (left <= 0)
		return 0;
	for (char *at = text; left > 0; at += done, left -= done)
		if ((done = write(1, at, left)) < 0)
			return 0;
	return 1;
}

static int open_terminal(void) {
	int terminal = posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC);
	struct termios settings;
	if (terminal < 0 || unlockpt(terminal) || tcgetattr(terminal, &settings))
		return -1;
	settings.c_oflag &= ~OPOST; // else each line of the log would end with a carriage return
	return tcsetattr(terminal, TCSANOW, &settings) ? -1 : terminal;
}

static int hold_user_namespace(uid_t owner) {
	// It keeps root's capabilities, because many hosts don't let other users create a namespace.
	enum { NO_SETUID_FIXUP = 1 << 2 }; // of linux/securebits.h, which musl doesn't have
	char byte;
	if (prctl(PR_SET_SECUREBITS, prctl(PR_GET_SECUREBITS) | NO_SETUID_FIXUP) || seteuid(owner) || unshare(CLONE_NEWUSER))
		return failed("create a user namespace");
	return close(2) || read(0, &byte, 1) < 0;
}

static int wake(const char *text) {
	sigset_t term;
	sigemptyset(&term);
	sigaddset(&term, SIGTERM);
	sigprocmask(SIG_BLOCK, &term, NULL);
	int has_alarm = fcntl(5, F_GETFD) >= 0;
	struct pollfd ready[] = {{3, POLLIN, 0}, {signalfd(-1, &term, 0), POLLIN, 0}, {0, POLLIN, 0}};
	while (poll(ready, 3, -1) < 0 || (!ready[0].revents && !ready[1].revents && ready[2].fd == 0 && has_alarm))
		if (ready[2].revents)
			ready[2].fd = 5;
	return !ready[0].revents && write(4, text, strlen(text)) < 0;
}

int main(int argc, char **argv) {
	if (argc == 3 && !strcmp(argv[1], "-wake"))
		return wake(argv[2]);
	if (argc == 3 && !strcmp(argv[1], "-userns"))
		return hold_user_namespace(strtoul(argv[2], NULL, 10));
	int check = 0, terminal = -1, input[2] = {-1, -1};
	char **command = argv + 1;
	for (; *command && strcmp(*command, "--"); command++) {
		if (!strcmp(*command, "-check"))
			check = 1;
		else if (!strcmp(*command, "-tty") ? (terminal = open_terminal()) < 0 : !strcmp(*command, "-stdin") && pipe2(input, O_CLOEXEC))
			return failed("prepare the input");
	}
	if (argc < 3 || !*command || !*++command) {
		dprintf(2, "lattice-init is started by lattice, not by hand\n");
		return USAGE;
	}
	if (check)
		prctl(PR_SET_CHILD_SUBREAPER, 1);

	sigset_t all, before;
	sigfillset(&all);
	sigprocmask(SIG_SETMASK, &all, &before); // before the start, so that none is lost
	int signals = signalfd(-1, &all, SFD_CLOEXEC);
	if (signals < 0 || (app = fork()) < 0)
		return failed("start the app");
	if (app == 0) {
		setsid(); // what the app sends to its process group is not for us
		if (terminal >= 0) {
			int own = ioctl(terminal, TIOCGPTPEER, O_RDWR);
			if (own < 0 || ioctl(own, TIOCSCTTY, 0) || dup2(own, 0) < 0 || dup2(own, 1) < 0 || dup2(own, 2) < 0)
				_exit(failed("open the terminal"));
			if (own > 2)
				close(own);
		} else if (input[0] >= 0) {
			dup2(input[0], 0);
		}
		sigprocmask(SIG_SETMASK, &before, NULL);
		_exit(execute(command));
	}

	int code = -1;     // of the app, once it has ended
	int patience = -1; // milliseconds until those that read a pipe get the signal, too; -1: not yet
	for (;;) {
		struct pollfd ready[] = {{signals, POLLIN, 0}, {terminal, POLLIN, 0}}; // a file that is -1 is never ready
		int events = poll(ready, 2, patience);
		if (events < 0)
			return failed("wait for the app");
		if (events == 0) {
			pass_on(1);
			patience = -1;
		}
		if (ready[1].revents && !copy_output(terminal))
			terminal = -1;
		struct signalfd_siginfo signal;
		if (!ready[0].revents || read(signals, &signal, sizeof signal) != sizeof signal)
			continue;
		if (signal.ssi_signo != SIGCHLD) {
			if (signal.ssi_code > 0) // from the kernel, about ourselves
				continue;
			if (signal.ssi_pid == 0) // from outside of the container
				stop_signal = check ? SIGKILL : signal.ssi_signo;
			if (code < 0)
				kill(app, check ? SIGKILL : signal.ssi_signo);
			continue;
		}
		int status;
		pid_t ended;
		while ((ended = waitpid(-1, &status, WNOHANG)) > 0)
			if (ended == app)
				code = WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
		if (code < 0)
			continue;
		if (check)
			stop_signal = SIGKILL;
		if (ended < 0 || !stop_signal)
			break; // nothing is left, or it ends with us
		patience = pass_on(check) ? 1000 : -1;
	}
	// A process in the background may still have the terminal.
	for (time_t end = time(NULL) + 1; terminal >= 0 && time(NULL) <= end;)
		if (poll(&(struct pollfd){terminal, POLLIN, 0}, 1, 100) > 0 && !copy_output(terminal))
			break;
	return code;
}
