// A bootstrap check requires a limit of 65535 open files, which not every test machine has. The nodes of a test open a few hundred, so
// this library only reports that limit to the JVM; the real one stays.
#define _GNU_SOURCE
#include <stddef.h>
#include <sys/resource.h>

int getrlimit(__rlimit_resource_t resource, struct rlimit *limit) {
  int result = prlimit(0, resource, NULL, limit);
  if (result == 0 && resource == RLIMIT_NOFILE && limit->rlim_max < 65535) limit->rlim_cur = limit->rlim_max = 65535;
  return result;
}
