# Wrong wall clocks on x86-64: what replaces the vDSO's functions. `wall_clock.py` has the assembled bytes.
#
# The real time, in ns, becomes  time + (time - since) * drift / 1,000,000 + ahead.
# Monotonic clocks are not changed. Registers: System V calling convention.

        .intel_syntax noprefix
ahead:  .quad 0                         # ns
since:  .quad 0                         # ns
drift:  .quad 0                         # parts per million

clock_gettime:                          # (edi: clock, rsi: timespec)
        mov     eax, 228
        syscall
        test    eax, eax
        jnz     2f
        test    edi, edi                # CLOCK_REALTIME
        jz      1f
        cmp     edi, 5                  # CLOCK_REALTIME_COARSE
        jne     2f
1:      imul    rcx, [rsi], 1000000000
        add     rcx, [rsi + 8]
        mov     rax, rcx
        sub     rax, [rip + since]
        imul    qword ptr [rip + drift]
        mov     r8d, 1000000
        idiv    r8
        add     rax, rcx
        add     rax, [rip + ahead]
        cqo
        mov     r8d, 1000000000
        idiv    r8
        mov     [rsi], rax
        mov     [rsi + 8], rdx
        xor     eax, eax
2:      ret

        .balign 16
gettimeofday:                           # (rdi: timeval, rsi: timezone)
        push    rbx
        mov     rbx, rdi
        mov     eax, 96
        syscall
        test    rbx, rbx
        jz      3f
        xor     edi, edi
        mov     rsi, rbx
        call    clock_gettime
        mov     rax, [rbx + 8]
        xor     edx, edx
        mov     ecx, 1000
        div     rcx
        mov     [rbx + 8], rax
        xor     eax, eax
3:      pop     rbx
        ret

        .balign 16
time:                                   # (rdi: time_t or 0)
        push    rbx
        mov     rbx, rdi
        sub     rsp, 16
        xor     edi, edi
        mov     rsi, rsp
        call    clock_gettime
        mov     rax, [rsp]
        add     rsp, 16
        test    rbx, rbx
        jz      4f
        mov     [rbx], rax
4:      pop     rbx
        ret
