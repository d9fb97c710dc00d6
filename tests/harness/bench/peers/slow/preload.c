// A library for LD_PRELOAD that adds DELAY_NS nanoseconds to each fsync and fdatasync.

#define _GNU_SOURCE
#include <errno.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static int slowly(long call, int fd) {
	static __thread int exact;
	if (!exact) { // by default, the kernel lets a sleep last 50 µs longer
		prctl(PR_SET_TIMERSLACK, 1L);
		exact = 1;
	}
	int result = syscall(call, fd), failure = errno;
	struct timespec left = {DELAY_NS / 1000000000, DELAY_NS % 1000000000};
	while (nanosleep(&left, &left) != 0 && errno == EINTR) {
	}
	errno = failure;
	return result;
}

int fsync(int fd) { return slowly(SYS_fsync, fd); }

int fdatasync(int fd) { return slowly(SYS_fdatasync, fd); }
