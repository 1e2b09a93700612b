#define _GNU_SOURCE
#include "kintsugi_crash.h"

#include <errno.h>
#include <execinfo.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

/// A signal handler cannot allocate, so its tables have fixed sizes. A note has proofs for up to `MAX_REPLICAS`
/// replicas, as far as they fit. A replica without a proof needs an operator to skip a command that crashes it.
enum { MAX_REPLICAS = 4096, MAX_CLIENTS = 16384, MAX_TASKS = 4096, MAX_FRAMES = 64, STACK_BYTES = 64 << 10 };

/// Swift's runtime reads it from thread-local storage.
extern void *swift_task_getCurrent(void) __attribute__((weak));

static const char *const kinds[] = {"", "command", "read", "request"};
static const char *const traps[] = {NULL, "kintsugi-trap-command", "kintsugi-trap-read", "kintsugi-trap-request"};

static struct settings {
    char *reserved, *path, *head;
} *_Atomic settings;
static atomic_bool has_traps;

static _Thread_local struct {
    kintsugi_work work;
    bool has_stack, is_core;
} thread __attribute__((tls_model("initial-exec")));

static struct {
    void *_Atomic task;
    kintsugi_work work;
} tasks[MAX_TASKS];

static struct sender {
    uint64_t client;
    const char *user;
    /// The fingerprint of its request, unless the length is 0.
    uint64_t length, hash;
} clients[MAX_CLIENTS];

static kintsugi_replica replicas[MAX_REPLICAS];
/// The run that each belongs to: a process may begin another one, which must not inherit their proofs.
static const struct settings *runs_of_replicas[MAX_REPLICAS];

// MARK: What is going on

static pthread_key_t stack_key;

static void free_stack(void *stack) {
    sigaltstack(&(stack_t){.ss_flags = SS_DISABLE}, NULL);
    munmap(stack, STACK_BYTES);
}

void kintsugi_prepare_thread(void) {
    if (!settings || thread.has_stack) return;
    thread.has_stack = true;
    void *stack = mmap(NULL, STACK_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (stack == MAP_FAILED) return;
    sigaltstack(&(stack_t){.ss_sp = stack, .ss_size = STACK_BYTES}, NULL);
    pthread_setspecific(stack_key, stack);
}

static bool has_word(const kintsugi_work *work, const char *word) {
    return word && work->length > 0 && memmem(work->bytes, work->length, word, strlen(word));
}

static __attribute__((noinline)) void trap_on_purpose(const kintsugi_work *work) {
    if (has_word(work, traps[work->kind])) __builtin_trap();
    // This stands for the kernel's OOM killer. A test gives the memory back by deleting the file.
    static const char kills[] = "kintsugi-trap-kill";
    if (work->kind == KINTSUGI_COMMAND && has_word(work, kills) && access(kills, F_OK) == 0) raise(SIGKILL);
}

void kintsugi_begin_work(const kintsugi_work *work) {
    thread.work = *work;
    if (!thread.has_stack) kintsugi_prepare_thread();
    if (has_traps) trap_on_purpose(work);
}

void kintsugi_end_work(void) { thread.work.kind = KINTSUGI_IDLE; }

kintsugi_work kintsugi_current_work(void) { return thread.work; }

static void *current_task(void) { return swift_task_getCurrent ? swift_task_getCurrent() : NULL; }

int kintsugi_begin_task_work(const kintsugi_work *work) {
    kintsugi_prepare_thread();
    void *task = current_task();
    for (int tries = 0; task && tries < MAX_TASKS; tries++) {
        int slot = (int)(((uintptr_t)task / 64 + tries) % MAX_TASKS);
        if (!atomic_compare_exchange_strong(&tasks[slot].task, &(void *){NULL}, task)) continue;
        tasks[slot].work = *work;
        if (has_traps) trap_on_purpose(work);
        return slot;
    }
    return -1;
}

void kintsugi_end_task_work(int slot) {
    if (slot >= 0) tasks[slot].task = NULL;
}

static size_t slot_of(uint64_t client) { return (client * 0x9e3779b97f4a7c15 >> 32) % MAX_CLIENTS; }

void kintsugi_note_sender(uint64_t client, const char *user, uint64_t length, uint64_t hash) {
    if (thread.is_core) clients[slot_of(client)] = (struct sender){client, user, length, hash};
}

void kintsugi_note_client(uint64_t client) {
    if (thread.work.kind == KINTSUGI_REQUEST) kintsugi_note_sender(client, thread.work.user, 0, 0);
}

kintsugi_replica *kintsugi_add_replica(uint64_t group) {
    thread.is_core = true;
    kintsugi_prepare_thread();
    for (int at = 0; at < MAX_REPLICAS; at++) {
        if (replicas[at].group != 0) continue;
        replicas[at] = (kintsugi_replica){.group = group};
        runs_of_replicas[at] = settings;
        return &replicas[at];
    }
    return NULL;
}

// MARK: The note. Nothing here allocates or takes a lock.

/// The backtrace has the rest of the file.
static char note[224 << 10];
static size_t note_length;

static void put(char byte) {
    if (note_length < sizeof note) note[note_length++] = byte;
}

static void put_text(const char *text) {
    while (*text) put(*text++);
}

static void put_number(uint64_t number) {
    if (number >= 10) put_number(number / 10);
    put((char)('0' + number % 10));
}

static void text_line(const char *field, const char *text) {
    if (!text) return;
    put_text(field);
    put_text(": ");
    for (int at = 0; at < 128 && text[at]; at++) put((unsigned char)text[at] < ' ' ? '?' : text[at]);
    put('\n');
}

static void number_line(const char *field, size_t count, const uint64_t numbers[]) {
    put_text(field);
    put(':');
    for (size_t at = 0; at < count; at++) {
        put(' ');
        put_number(numbers[at]);
    }
    put('\n');
}

#define NUMBERS(field, ...) number_line(field, sizeof(uint64_t[]){__VA_ARGS__} / 8, (uint64_t[]){__VA_ARGS__})

/// As `Fingerprint` has it.
static uint64_t hash(const unsigned char *bytes, size_t length, uint64_t scope) {
    uint64_t value = 0xcbf29ce484222325 ^ scope;
    for (size_t at = 0; at < length; at++) value = (value ^ bytes[at]) * 0x100000001b3;
    return value;
}

static const kintsugi_work *own_work(void) {
    if (thread.work.kind != KINTSUGI_IDLE) return &thread.work;
    void *task = current_task();
    for (int at = 0; task && at < MAX_TASKS; at++)
        if (tasks[at].task == task) return &tasks[at].work;
    return NULL;
}

static struct sender sender_of(const kintsugi_work *work) {
    struct sender sender = clients[slot_of(work->client)];
    return sender.client == work->client ? sender : (struct sender){0};
}

static void describe(const kintsugi_work *work) {
    const char *space = work->space, *user = work->user;
    for (int at = 0; !space && work->scope && at < MAX_REPLICAS; at++)
        if (replicas[at].group == work->scope) space = replicas[at].space;
    if (!user) user = sender_of(work).user;
    text_line("work", kinds[work->kind]);
    text_line("name", work->name);
    text_line("space", space);
    text_line("user", user);
    if (work->kind != KINTSUGI_REQUEST) NUMBERS("index", work->index);
    if (work->kind == KINTSUGI_COMMAND) NUMBERS("command", work->scope, work->origin, work->run, work->sequence);
}

static void list_reaches(void) {
    for (int at = 0; at < MAX_REPLICAS && note_length + 256 < sizeof note; at++) {
        const kintsugi_replica *replica = &replicas[at];
        if (!replica->group || !replica->has_reach || runs_of_replicas[at] != settings) continue;
        NUMBERS("reach", replica->group, replica->term, replica->index, replica->offset, replica->roster_version);
    }
}

static void write_all(int file, const char *bytes, size_t length) {
    for (ssize_t count; length > 0 && (count = write(file, bytes, length)) > 0; length -= count) bytes += count;
}

static void write_note(int number, bool is_own, bool lacks_memory) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    char name[17] = {0};
    prctl(PR_GET_NAME, name);
    const kintsugi_work *work = is_own ? own_work() : NULL;

    put_text(settings->head);
    NUMBERS("time", (uint64_t)now.tv_sec * 1000000000 + now.tv_nsec);
    text_line("signal", sigabbrev_np(number));
    if (is_own && lacks_memory) text_line("cause", "memory");
    text_line("thread", name);
    if (work) describe(work);
    size_t for_log = note_length;
    if (work) NUMBERS("fingerprint", work->length, hash(work->bytes, work->length, work->scope));
    if (work && sender_of(work).length) NUMBERS("client fingerprint", sender_of(work).length, sender_of(work).hash);
    if (is_own && thread.is_core) list_reaches();
    NUMBERS("checksum", hash((const unsigned char *)note, note_length, 0));

    // The process may have run out of descriptors.
    close(STDIN_FILENO);
    int file = open(settings->reserved, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    write_all(file, note, note_length);
    rename(settings->reserved, settings->path);

    // Last, because walking a broken stack can fault.
    void *frames[MAX_FRAMES];
    int count = backtrace(frames, MAX_FRAMES);
    backtrace_symbols_fd(frames, count, file);
    (void)!ftruncate(file, lseek(file, 0, SEEK_CUR));
    note_length = for_log;
    put_text("note: ");
    put_text(settings->path);
    put('\n');
    write_all(STDERR_FILENO, note, note_length);
    backtrace_symbols_fd(frames, count, STDERR_FILENO);
}

static void exit_by(int number) { _exit(128 + number); }

static void on_fatal_signal(int number, siginfo_t *info, void *context) {
    // Swift aborts when an allocation fails, NIO traps, and C may follow the null pointer. All leave malloc's error behind.
    const bool lacks_memory = errno == ENOMEM;
    static atomic_flag is_dying = ATOMIC_FLAG_INIT;
    if (atomic_flag_test_and_set(&is_dying))
        for (;;) pause();
    // A container's process 1 ignores every signal that it does not handle, except those of its own faults.
    const bool is_init = getpid() == 1;
    // A disk that hangs must not keep a dead node's heartbeats going.
    signal(SIGALRM, is_init ? exit_by : SIG_DFL);
    alarm(2);
    // A signal from another process is not the fault of the work that it interrupts.
    write_note(number, info->si_code > 0 || info->si_pid == getpid(), lacks_memory);
    if (is_init && info->si_code <= 0) exit_by(number);
    signal(number, SIG_DFL);
    raise(number);
}

void kintsugi_record_crashes(const char *reserved, const char *path, const char *head, bool allows_traps) {
    if (!settings) pthread_key_create(&stack_key, free_stack);
    struct settings *next = malloc(sizeof *next);
    *next = (struct settings){strdup(reserved), strdup(path), strdup(head)};
    settings = next;
    has_traps = allows_traps;
    // Its first call loads the unwinder.
    backtrace(&(void *){NULL}, 1);
    struct sigaction action = {.sa_sigaction = on_fatal_signal, .sa_flags = SA_SIGINFO | SA_ONSTACK};
    sigfillset(&action.sa_mask);
    sigdelset(&action.sa_mask, SIGALRM);
    const int fatal[] = {SIGILL, SIGTRAP, SIGSEGV, SIGBUS, SIGFPE, SIGABRT, SIGSYS};
    for (size_t at = 0; at < sizeof fatal / sizeof *fatal; at++) sigaction(fatal[at], &action, NULL);
}
