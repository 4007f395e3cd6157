/* Creates the TUN devices host1 to hostCOUNT, and passes each IPv4 packet on to the device whose number is the last byte
 * of its destination, 0.25 ms later. Prints a line when the devices exist.
 *
 *   slow_network COUNT */
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <netinet/ip.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

#define SECOND_NS 1000000000L
#define ONE_WAY_NS 250000L
#define MAX_HOSTS 8
#define MAX_PACKET_BYTES 9000
/* While this many packets are on their way, further ones wait in the kernel. */
#define MAX_PACKETS 1024

struct packet {
    long due_ns;
    int destination;
    ssize_t size;
    union {
        struct iphdr header;
        char bytes[MAX_PACKET_BYTES];
    };
};

static int hosts;
static struct pollfd devices[MAX_HOSTS];
/* A ring. All packets have the same delay, so they are due in the order of their arrival. */
static struct packet packets[MAX_PACKETS];
static long received, delivered;

static long now_ns(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * SECOND_NS + now.tv_nsec;
}

static int create_device(int number) {
    struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
    snprintf(request.ifr_name, sizeof request.ifr_name, "host%d", number);
    const int device = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
    if (device < 0 || ioctl(device, TUNSETIFF, &request) < 0) err(1, "can't create %s", request.ifr_name);
    return device;
}

static void receive(int device) {
    if (received - delivered == MAX_PACKETS) return;
    struct packet *packet = &packets[received % MAX_PACKETS];
    packet->size = read(device, packet->bytes, sizeof packet->bytes);
    if (packet->size < (ssize_t)sizeof packet->header || packet->header.version != 4) return;
    const int number = ntohl(packet->header.daddr) & 0xff;
    if (number < 1 || number > hosts) return;
    packet->destination = devices[number - 1].fd;
    packet->due_ns = now_ns() + ONE_WAY_NS;
    received++;
}

/* Delivers the packets that are due, and returns the time until the next one is. */
static long deliver(void) {
    for (; delivered < received; delivered++) {
        const struct packet *packet = &packets[delivered % MAX_PACKETS];
        const long remaining_ns = packet->due_ns - now_ns();
        if (remaining_ns > 0) return remaining_ns;
        if (write(packet->destination, packet->bytes, packet->size) < 0) err(1, "can't deliver a packet");
    }
    return SECOND_NS;
}

int main(int count, char **arguments) {
    hosts = count == 2 ? atoi(arguments[1]) : 0;
    if (hosts < 1 || hosts > MAX_HOSTS) errx(2, "usage: slow_network COUNT, with at most %d hosts", MAX_HOSTS);
    for (int host = 0; host < hosts; host++) devices[host] = (struct pollfd){.fd = create_device(host + 1), .events = POLLIN};
    puts("ready");
    fflush(stdout);
    for (;;) {
        const long wait_ns = deliver();
        const struct timespec wait = {wait_ns / SECOND_NS, wait_ns % SECOND_NS};
        if (ppoll(devices, hosts, &wait, NULL) < 0) err(1, "can't wait for packets");
        for (int host = 0; host < hosts; host++) {
            if (devices[host].revents & POLLERR) errx(1, "host%d was deleted", host + 1);
            if (devices[host].revents & POLLIN) receive(devices[host].fd);
        }
    }
}
