#pragma once

/// Has one thread of another process stand still, as where it waits for a disk that does not answer, until it is let go by the
/// same thread that called this. Only for processes that the calling one may trace: its own children, as a rule.
/// Returns 0, or errno.
int kintsugi_hold_thread(int thread);
int kintsugi_let_go_thread(int thread);
