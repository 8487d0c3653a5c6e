// A shop that fails with the bug in the variable BUG; see ../crash_pairs.py.
#include <stdlib.h>
#include <string.h>

static int last_order(int *orders) { return orders[0]; }
static int last_item(int *items) { return items[1]; }
static void copy_name(char *name) { strcpy(malloc(2), name); }
static void copy_address(char *address) { strcpy(malloc(3), address); }

int main(void) {
    char *bug = getenv("BUG");
    int *freed = malloc(16);
    free(freed);
    if (!strcmp(bug, "null-a")) return last_order(NULL);
    if (!strcmp(bug, "null-b")) return last_item(NULL);
    if (!strcmp(bug, "freed-a")) return last_order(freed);
    if (!strcmp(bug, "freed-b")) return last_item(freed);
    if (!strcmp(bug, "library-a")) copy_name(bug);
    if (!strcmp(bug, "library-b")) copy_address(bug);
}
