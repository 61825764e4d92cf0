/* A module without commands, in place of those that the official image of Redis 8 bundles. Like every module, it refuses to be loaded
 * twice: https://redis.io/docs/latest/develop/reference/modules/ */
typedef int (*Lookup)(const char *name, void *function);

static const char NAME[] = "stand-in";

int RedisModule_OnLoad(void *context, void *arguments, int count) {
    /* The first field of the context finds the functions of the server, so no header of Redis is needed. */
    Lookup lookup = *(Lookup *)context;
    int (*is_loaded)(const char *name);
    void (*describe)(void *context, const char *name, int version, int api_version);

    lookup("RedisModule_IsModuleNameBusy", &is_loaded);
    lookup("RedisModule_SetModuleAttribs", &describe);
    if (is_loaded(NAME)) return 1;
    describe(context, NAME, 1, 1);
    return 0;
}
