// calls round-trip|append TIMES ADDRESS: makes these calls, and then executes the rest of its words.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

static char message[100];

static int watched(int connection) {
  int epoll = epoll_create1(EPOLL_CLOEXEC);
  struct epoll_event event = {.events = EPOLLIN};
  fcntl(connection, F_SETFL, O_NONBLOCK);
  epoll_ctl(epoll, EPOLL_CTL_ADD, connection, &event);
  return epoll;
}

static void give(int descriptor) {
  if (write(descriptor, message, sizeof message) != sizeof message) exit(1);
}

static void take(int epoll, int connection) {
  struct epoll_event event;
  while (epoll_wait(epoll, &event, 1, -1) != 1) continue;
  if (read(connection, message, sizeof message) != sizeof message) exit(1);
}

static void round_trips(int times, const char *address) {
  struct sockaddr_in at = {AF_INET, htons(7001), {inet_addr(address)}};
  int listener = socket(AF_INET, SOCK_STREAM, 0);
  if (bind(listener, (void *)&at, sizeof at) || listen(listener, 1)) exit(1);
  if (!fork()) {
    int client = accept(listener, 0, 0), epoll = watched(client);
    while (times--) take(epoll, client), give(client);
    exit(0);
  }
  int server = socket(AF_INET, SOCK_STREAM, 0);
  if (connect(server, (void *)&at, sizeof at)) exit(1);
  int epoll = watched(server);
  while (times--) give(server), take(epoll, server);
}

static void appends(int times) {
  int file = open("appended", O_CREAT | O_WRONLY | O_APPEND, 0644);
  while (times--) give(file), fdatasync(file);
  unlink("appended");
}

int main(int count, char **words) {
  if (words[1][0] == 'r') round_trips(atoi(words[2]), words[3]);
  else appends(atoi(words[2]));
  return execv(words[4], words + 4);
}
