/* Delays IPv4 packets, also on kernels without netem. The program creates the TUN device that its argument names, and
 * prints "ready". It returns each packet that is routed to the device to the kernel, after a delay.
 *
 * Each line of standard input sets two times in microseconds: the delay of every packet, and the additional delay of a
 * packet that opens a TCP connection. The program exits at the end of its input.
 *
 * Invariant: the packets of an open connection keep their order. TCP's windows limit how many of them wait here. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <netinet/ip.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

enum { MTU = 1500, IDLE_US = 1000000 };

struct packet {
    struct packet *next;
    long long due_us;
    ssize_t bytes;
    unsigned char content[MTU];
};

struct queue {
    struct packet *first, *last;
};

static long long now_us(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000000LL + now.tv_nsec / 1000;
}

static int opens_connection(const struct packet *packet) {
    const struct ip *ip = (const struct ip *)packet->content;
    const struct tcphdr *tcp = (const struct tcphdr *)(packet->content + ip->ip_hl * 4);
    return ip->ip_v == 4 && ip->ip_p == IPPROTO_TCP && tcp->syn && !tcp->ack;
}

static void push(struct queue *queue, struct packet *packet) {
    packet->next = NULL;
    *(queue->first ? &queue->last->next : &queue->first) = packet;
    queue->last = packet;
}

/* Sends the packets that are due. Returns the time until the next one is due. */
static long long send_due(struct queue *queue, int device) {
    while (queue->first) {
        struct packet *packet = queue->first;
        long long wait_us = packet->due_us - now_us();
        if (wait_us > 0) return wait_us;
        if (write(device, packet->content, packet->bytes) < 0) perror("delay: a packet is lost");
        queue->first = packet->next;
        free(packet);
    }
    return IDLE_US;
}

int main(int count, char **arguments) {
    struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
    if (count != 2) return 2;
    snprintf(request.ifr_name, sizeof request.ifr_name, "%s", arguments[1]);
    int device = open("/dev/net/tun", O_RDWR);
    if (device < 0 || ioctl(device, TUNSETIFF, &request) < 0) {
        perror("delay: /dev/net/tun");
        return 1;
    }
    /* Without a buffer, ppoll reports each line that is not read yet. */
    setbuf(stdin, NULL);
    puts("ready");
    fflush(stdout);

    struct queue opening = {0}, others = {0};
    long long delay_us = 0, connect_us = 0;
    for (;;) {
        long long opening_us = send_due(&opening, device), others_us = send_due(&others, device);
        long long wait_us = opening_us < others_us ? opening_us : others_us;
        struct timespec wait = {wait_us / 1000000, wait_us % 1000000 * 1000};
        struct pollfd inputs[] = {{.fd = STDIN_FILENO, .events = POLLIN}, {.fd = device, .events = POLLIN}};
        ppoll(inputs, 2, &wait, NULL);
        if (inputs[0].revents && scanf("%lld %lld%*c", &delay_us, &connect_us) != 2) return 0;
        if (!inputs[1].revents) continue;
        struct packet *packet = malloc(sizeof *packet);
        if (!packet || (packet->bytes = read(device, packet->content, MTU)) < 0) return 1;
        int opens = opens_connection(packet);
        packet->due_us = now_us() + delay_us + (opens ? connect_us : 0);
        push(opens ? &opening : &others, packet);
    }
}
