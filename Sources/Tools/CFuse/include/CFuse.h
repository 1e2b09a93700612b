#pragma once
#include <linux/fuse.h>

/// Takes a descriptor that another process hands over by a socket (SCM_RIGHTS), as fusermount3 does. -1 and errno where none comes.
int kintsugi_receive_descriptor(int socket);
