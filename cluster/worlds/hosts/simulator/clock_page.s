# The source of the machine code in clock_page.py, which has one entry of CODE for each section.
# A test checks that the two agree, and prints the bytes if they do not.

.intel_syntax noprefix

# The clock, in the page after the code. The places are those of scheduler.py.
NOW           = 0x70001000
READINGS_LEFT = NOW + 8
OFFSETS       = NOW + 16                # MONOTONIC, then WALL
DEVICES       = 0x70003800              # those of the simulation, up to a zero

SCHED_YIELD = 24
GET_TIME    = 228
NEWFSTATAT  = 262
GETCPU      = 309
GETRANDOM   = 318
ENOSYS      = 38

# Reads the monotonic clock, or with r8 = 1 the wall clock: rax = seconds, rdx = nanoseconds.
# It uses no stack, because Go calls the vDSO with a small one.
.macro read_clock
    dec qword ptr [READINGS_LEFT]
    jg 1f
    add qword ptr [NOW], 48000          # it waits for the clock in a loop: let others run
    mov eax, SCHED_YIELD
    syscall
1:  add qword ptr [NOW], 1              # no two readings are equal
    mov rax, [NOW]
    add rax, [OFFSETS + 8 * r8]
    xor edx, edx
    mov ecx, 1000000000
    div rcx
.endm

.section .clock_gettime, "ax"           # (clock, struct timespec *)
    cmp edi, 7                          # rare clocks, and 2 and 3 of processor time: the call
    ja 4f
    lea eax, [rdi - 2]
    cmp eax, 1
    ja 5f
4:  mov eax, GET_TIME
    syscall
    ret
5:  xor r8d, r8d
    test edi, edi                       # CLOCK_REALTIME
    je 2f
    cmp edi, 5                          # CLOCK_REALTIME_COARSE
    jne 3f
2:  inc r8d
3:  read_clock
    mov [rsi], rax
    mov [rsi + 8], rdx
    xor eax, eax
    ret

.section .gettimeofday, "ax"            # (struct timeval * or null, zone)
    mov r8d, 1
    read_clock
    test rdi, rdi
    je 2f
    mov [rdi], rax
    mov rax, rdx
    xor edx, edx
    mov ecx, 1000
    div rcx
    mov [rdi + 8], rax
2:  xor eax, eax
    ret

.section .time, "ax"                    # (time_t * or null)
    mov r8d, 1
    read_clock
    test rdi, rdi
    je 2f
    mov [rdi], rax
2:  ret

.section .getrandom, "ax"               # the C library then makes the system call, which we answer
    mov rax, -ENOSYS
    ret

.section .getcpu, "ax"                  # the vDSO would tell the real processor
    mov eax, GETCPU
    syscall
    ret

.section .random_device, "ax"           # returns 32 bits from the system call
    push rax
    mov rdi, rsp
    mov esi, 4
    xor edx, edx
    mov eax, GETRANDOM
    syscall
    mov eax, [rsp]
    pop rdx
    ret

.section .call, "ax"                    # a call that the supervisor lets a guest make
    syscall
    int3

.section .cpuid, "ax"                   # for the supervisor: (leaf, subleaf, unsigned answer[4])
    push rbx
    mov r8, rdx
    mov eax, edi
    mov ecx, esi
    cpuid
    mov [r8], eax
    mov [r8 + 4], ebx
    mov [r8 + 8], ecx
    mov [r8 + 12], edx
    pop rbx
    ret

# Stands for `mov eax, NEWFSTATAT; syscall` of a guest, see status_shortcuts.py. Like that call it
# changes only rax, rcx and r11, and it uses no stack.
.section .status, "ax"
    mov eax, NEWFSTATAT
    syscall                             # the filter lets this one pass
    test eax, eax
    jnz 4f
    cmp qword ptr [rdx + 16], 0         # st_nlink: a file without a name is not installed
    je 3f
    mov ecx, [rdx + 24]                 # st_mode
    and ecx, 0xF000
    cmp ecx, 0x8000                     # a regular file
    je 1f
    cmp ecx, 0x4000                     # a folder
    jne 3f
1:  mov r11, [rdx]                      # st_dev
    mov ecx, DEVICES
2:  cmp qword ptr [rcx], 0
    je 4f
    add ecx, 8
    cmp r11, [rcx - 8]
    jne 2b
3:  mov eax, NEWFSTATAT
    syscall                             # at this one the guest stops
4:  mov rcx, [rip + 5f]
    jmp rcx
5:                                      # the address after the guest's call follows
