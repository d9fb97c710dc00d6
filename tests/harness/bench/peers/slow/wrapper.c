// Runs its arguments as a program, and adds DELAY_NS nanoseconds to each of its fsyncs and
// fdatasyncs. It is for programs that do without the C library. The kernel holds these two calls
// until a child of the program lets them go on, see seccomp_unotify(2). Others run at full speed.

#define _GNU_SOURCE
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int listener;

struct held {
	__u64 id;
	struct timespec until;
};

// The calls that are held wait in this pipe. All wait equally long, so the first is due first.
static int queue[2];

static void *release(void *unused) {
	struct held call;
	while (read(queue[0], &call, sizeof call) == sizeof call) {
		while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &call.until, NULL) == EINTR) {
		}
		struct seccomp_notif_resp answer = {.id = call.id, .flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE};
		ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &answer); // fails if a signal has ended the call
	}
	return unused;
}

static int hold(void) {
	pthread_t releaser;
	prctl(PR_SET_PDEATHSIG, SIGKILL);
	prctl(PR_SET_TIMERSLACK, 1L);
	if (pipe(queue) != 0 || pthread_create(&releaser, NULL, release, NULL) != 0) return 1;
	for (;;) {
		struct seccomp_notif asked = {0};
		if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &asked) != 0) {
			if (errno == EINTR || errno == ENOENT) continue;
			return 1;
		}
		struct held call = {.id = asked.id};
		clock_gettime(CLOCK_MONOTONIC, &call.until);
		long long nanos = call.until.tv_nsec + (long long)DELAY_NS;
		call.until.tv_sec += nanos / 1000000000;
		call.until.tv_nsec = nanos % 1000000000;
		if (write(queue[1], &call, sizeof call) != sizeof call) return 1;
	}
}

int main(int argc, char **argv) {
	struct sock_filter rules[] = {
		BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fsync, 2, 0),
		BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_fdatasync, 1, 0),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
		BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF),
	};
	struct sock_fprog filter = {sizeof rules / sizeof *rules, rules};
	if (argc < 2) return 2;
	prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L);
	// Without SPEC_ALLOW, older kernels slow a filtered program down by a defence against Spectre.
	listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_SPEC_ALLOW, &filter);
	pid_t child = listener < 0 ? -1 : fork();
	if (child == 0) return hold();
	if (child > 0) execv(argv[1], argv + 1);
	perror("cannot run it with a slow disk");
	return 1;
}
