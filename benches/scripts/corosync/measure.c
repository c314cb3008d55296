/* Measures corosync's closed process groups: measure ME MEMBERS SIZE SECONDS
 *
 * This is the corosync equivalent of the example `measure` of the crate quorate-group. It uses the corosync of its
 * host, and prints the same result: the messages per second received from all members or, with size 0, the median
 * delivery latency of single messages in microseconds.
 */

#include <corosync/cpg.h>
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

/* In nanoseconds: the time limit for all members to join, the warm-up time, and the pause before a single message. */
#define START_MAX 30000000000
#define WARM_UP 500000000
#define PAUSE 15000000
#define AGES_MAX 1000000
#define SIZE_MAX_ 1000000

static cpg_handle_t group;
static uint32_t me;
static size_t members, there, size;
static uint64_t count;
static int64_t ages[AGES_MAX];
/* Whether this member is the next to send a single message. */
static int is_next;

static int64_t now(void)
{
	struct timespec time;

	clock_gettime(CLOCK_MONOTONIC, &time);
	return time.tv_sec * 1000000000LL + time.tv_nsec;
}

static void delivered(cpg_handle_t handle, const struct cpg_name *name, uint32_t from, uint32_t pid, void *message,
		      size_t length)
{
	int64_t sent;

	(void)handle, (void)name, (void)pid;
	if (size == 0 && length == sizeof sent && count < AGES_MAX) {
		memcpy(&sent, message, sizeof sent);
		ages[count] = now() - sent;
		is_next = from % members + 1 == me;
	}
	count++;
}

static void changed(cpg_handle_t handle, const struct cpg_name *name, const struct cpg_address *list, size_t length,
		    const struct cpg_address *left, size_t left_length, const struct cpg_address *joined,
		    size_t joined_length)
{
	(void)handle, (void)name, (void)list, (void)left, (void)left_length, (void)joined, (void)joined_length;
	there = length;
}

static cs_error_t say(void *message, size_t length)
{
	struct iovec part = {message, length};

	return cpg_mcast_joined(group, CPG_TYPE_AGREED, &part, 1);
}

/* Sends as fast as corosync accepts, and receives all pending messages. Separate threads would be slower. */
static void flood_until(int64_t end)
{
	static char message[SIZE_MAX_];

	while (now() < end) {
		say(message, size);
		if (cpg_dispatch(group, CS_DISPATCH_ALL) != CS_OK)
			exit(1);
	}
}

static void say_time(void)
{
	int64_t time = now();

	while (say(&time, sizeof time) == CS_ERR_TRY_AGAIN)
		time = now();
	is_next = 0;
}

static int compare(const void *one, const void *other)
{
	int64_t a = *(const int64_t *)one, b = *(const int64_t *)other;

	return (a > b) - (a < b);
}

/* Receives single messages, and sends one when it is this member's turn. */
static void hear_until(int64_t end)
{
	struct timespec pause = {0, PAUSE};
	struct pollfd waiting = {0, POLLIN, 0};
	int64_t rest;

	cpg_fd_get(group, &waiting.fd);
	while ((rest = end - now()) > 0) {
		/* Otherwise this member would wait for a last message that no member sends. */
		if (poll(&waiting, 1, (int)(rest / 1000000) + 1) <= 0)
			continue;
		if (cpg_dispatch(group, CS_DISPATCH_ONE) != CS_OK)
			exit(1);
		if (is_next) {
			nanosleep(&pause, NULL);
			say_time();
		}
	}
}

int main(int argc, char **argv)
{
	cpg_callbacks_t callbacks = {delivered, changed};
	struct cpg_name name;
	int64_t begin = now(), time;
	uint64_t before;

	if (argc != 5)
		return 2;
	me = strtoul(argv[1], NULL, 10);
	members = strtoul(argv[2], NULL, 10);
	size = strtoul(argv[3], NULL, 10);
	time = (int64_t)(strtod(argv[4], NULL) * 1e9);
	if (size > SIZE_MAX_)
		return 2;
	/* Each size has its own group name, because corosync may still list the members of the previous run. */
	name.length = (uint32_t)snprintf(name.value, sizeof name.value, "measure %zu", size);
	/* Corosync may still be starting. */
	while (cpg_initialize(&group, &callbacks) != CS_OK || cpg_join(group, &name) != CS_OK) {
		if (now() > begin + START_MAX)
			return 1;
		usleep(100000);
	}
	while (there < members) {
		if (now() > begin + START_MAX || cpg_dispatch(group, CS_DISPATCH_ONE) != CS_OK)
			return 1;
	}
	if (size == 0) {
		if (me == 1)
			say_time();
		hear_until(now() + time);
		if (count == 0)
			return 1;
		qsort(ages, count, sizeof *ages, compare);
		printf("%.1f\n", (double)ages[count / 2] / 1e3);
	} else {
		flood_until(now() + WARM_UP);
		begin = now();
		before = count;
		flood_until(begin + time);
		printf("%.0f\n", (double)(count - before) * 1e9 / (double)(now() - begin));
	}
	fflush(stdout);
	/* The other members may need this one until they have finished. */
	usleep(WARM_UP / 1000);
	_exit(0);
}
