/* Wine has no junctions. This makes them of Linux' symbolic links for the program that loads it, by taking the place of the
 * functions that it imports. Buffers are those of Microsoft's REPARSE_DATA_BUFFER. For tests alone: C: must show the directories that
 * links lead to at their own paths.
 *
 * Wine's shares are plain directories. Here they refuse to flush a directory, as SMB does, and the first try of each rename, as if a
 * virus scanner had the file open. */
#include <windows.h>
#include <winioctl.h>
#include <string.h>

#define LONGEST 1024
#define HANDLES 16384
enum { RENAME = 82, RMDIR = 84, UNLINK = 87, SYMLINK = 88, READLINK = 89 };

struct mount_point {
    DWORD tag;
    WORD length, reserved, target_at, target_length, shown_at, shown_length;
    WCHAR names[];
};

static char *(CDECL *unix_name)(LPCWSTR);
/* Linux' names of what was opened without following a junction. */
static char *opened[HANDLES];
static BOOL opened_on_share[HANDLES];

static BOOL is_on_share(LPCWSTR path) { return !wcsncmp(path, L"\\\\?\\UNC\\", 8) || (!wcsncmp(path, L"\\\\", 2) && !wcschr(L"?.", path[2])); }

static long long call(long long number, const void *first, const void *second, long long third)
{
    long long result;
    __asm__ volatile("syscall" : "=a"(result) : "a"(number), "D"(first), "S"(second), "d"(third) : "rcx", "r11", "memory");
    return result;
}

static void drop(char *name) { HeapFree(GetProcessHeap(), 0, name); }

static BOOL is_link(const char *name)
{
    char first;
    return name && call(READLINK, name, &first, 1) > 0;
}

static char *name_of(HANDLE handle) { return (ULONG_PTR)handle / 4 < HANDLES ? opened[(ULONG_PTR)handle / 4] : NULL; }

static void note(HANDLE handle, char *name)
{
    drop((ULONG_PTR)handle / 4 < HANDLES ? InterlockedExchangePointer((void **)&opened[(ULONG_PTR)handle / 4], name) : name);
}

static BOOL ended(BOOL well, DWORD error)
{
    SetLastError(well ? 0 : error);
    return well;
}

static HANDLE WINAPI create_file(LPCWSTR path, DWORD access, DWORD share, SECURITY_ATTRIBUTES *rights, DWORD how, DWORD flags, HANDLE like)
{
    char *name = flags & FILE_FLAG_OPEN_REPARSE_POINT ? unix_name(path) : NULL;
    HANDLE handle = CreateFileW(path, access, share, rights, how, flags, like);
    DWORD error = GetLastError();
    note(handle, name);
    if ((ULONG_PTR)handle / 4 < HANDLES) opened_on_share[(ULONG_PTR)handle / 4] = is_on_share(path);
    SetLastError(error);
    return handle;
}

static BOOL WINAPI close_handle(HANDLE handle)
{
    note(handle, NULL);
    return CloseHandle(handle);
}

static BOOL WINAPI flush(HANDLE handle)
{
    BY_HANDLE_FILE_INFORMATION file;
    BOOL on_share = (ULONG_PTR)handle / 4 < HANDLES && opened_on_share[(ULONG_PTR)handle / 4];
    if (on_share && GetFileInformationByHandle(handle, &file) && file.dwFileAttributes & FILE_ATTRIBUTE_DIRECTORY)
        return ended(FALSE, ERROR_INVALID_FUNCTION);
    return FlushFileBuffers(handle);
}

static BOOL WINAPI information(HANDLE handle, BY_HANDLE_FILE_INFORMATION *told)
{
    if (!GetFileInformationByHandle(handle, told)) return FALSE;
    if (is_link(name_of(handle))) told->dwFileAttributes |= FILE_ATTRIBUTE_REPARSE_POINT;
    return TRUE;
}

static BOOL WINAPI information_ex(HANDLE handle, FILE_INFO_BY_HANDLE_CLASS kind, void *told, DWORD size)
{
    if (kind != FileAttributeTagInfo || !is_link(name_of(handle))) return GetFileInformationByHandleEx(handle, kind, told, size);
    *(FILE_ATTRIBUTE_TAG_INFO *)told = (FILE_ATTRIBUTE_TAG_INFO){FILE_ATTRIBUTE_DIRECTORY | FILE_ATTRIBUTE_REPARSE_POINT, IO_REPARSE_TAG_MOUNT_POINT};
    return TRUE;
}

/* Of an empty directory, as on Windows. */
static BOOL set_junction(const char *name, const struct mount_point *point)
{
    char target[LONGEST] = {0};
    WideCharToMultiByte(CP_UTF8, 0, point->names + point->target_at / 2, point->target_length / 2, target, LONGEST - 1, NULL, NULL);
    if (point->tag != IO_REPARSE_TAG_MOUNT_POINT || strncmp(target, "\\??\\C:\\", 7) || strchr(target, '/'))
        return ended(FALSE, ERROR_INVALID_REPARSE_DATA);
    for (char *at = target; *at; at++)
        if (*at == '\\') *at = '/';
    return ended(!call(RMDIR, name, NULL, 0) && !call(SYMLINK, target + 6, name, 0), ERROR_DIR_NOT_EMPTY);
}

static BOOL get_junction(const char *name, struct mount_point *point, DWORD size, DWORD *written)
{
    char target[LONGEST] = "\\??\\C:";
    if (call(READLINK, name, target + 6, LONGEST - 7) <= 0 || target[6] != '/') return ended(FALSE, ERROR_NOT_A_REPARSE_POINT);
    if (size < sizeof *point + 2 * LONGEST + 2) return ended(FALSE, ERROR_INSUFFICIENT_BUFFER);
    for (char *at = target; *at; at++)
        if (*at == '/') *at = '\\';
    int letters = MultiByteToWideChar(CP_UTF8, 0, target, -1, point->names, LONGEST);
    *point = (struct mount_point){IO_REPARSE_TAG_MOUNT_POINT, 8 + 2 * letters + 2, 0, 0, 2 * letters - 2, 2 * letters, 0};
    point->names[letters] = 0;
    *written = 8 + point->length;
    return TRUE;
}

static BOOL WINAPI control(HANDLE handle, DWORD code, void *in, DWORD in_size, void *out, DWORD out_size, DWORD *written, OVERLAPPED *later)
{
    const char *name = name_of(handle);
    if (name && code == FSCTL_SET_REPARSE_POINT) return set_junction(name, in);
    if (name && code == FSCTL_GET_REPARSE_POINT) return get_junction(name, out, out_size, written);
    return DeviceIoControl(handle, code, in, in_size, out, out_size, written, later);
}

static BOOL WINAPI remove_directory(LPCWSTR path)
{
    char *name = unix_name(path);
    BOOL link = is_link(name), well = link && !call(UNLINK, name, NULL, 0);
    drop(name);
    return link ? ended(well, ERROR_ACCESS_DENIED) : RemoveDirectoryW(path);
}

/* A junction is a directory, and none takes the place of another. */
static BOOL WINAPI move_file(LPCWSTR from, LPCWSTR to, DWORD flags)
{
    static LONG tries;
    if (is_on_share(from) && InterlockedIncrement(&tries) % 2) return ended(FALSE, ERROR_SHARING_VIOLATION);
    char *old = unix_name(from), *new = unix_name(to);
    BOOL link = is_link(old), well = link && new && GetFileAttributesW(to) == INVALID_FILE_ATTRIBUTES && !call(RENAME, old, new, 0);
    drop(old);
    drop(new);
    return link ? ended(well, ERROR_ALREADY_EXISTS) : MoveFileExW(from, to, flags);
}

static const struct {
    const char *name;
    void *instead;
} REPLACED[] = {
    {"CreateFileW", create_file},
    {"CloseHandle", close_handle},
    {"FlushFileBuffers", flush},
    {"GetFileInformationByHandle", information},
    {"GetFileInformationByHandleEx", information_ex},
    {"DeviceIoControl", control},
    {"RemoveDirectoryW", remove_directory},
    {"MoveFileExW", move_file},
};

__attribute__((constructor)) static void replace(void)
{
    char *base = (char *)GetModuleHandleW(NULL);
    IMAGE_NT_HEADERS *headers = (void *)(base + ((IMAGE_DOS_HEADER *)base)->e_lfanew);
    IMAGE_IMPORT_DESCRIPTOR *library = (void *)(base + headers->OptionalHeader.DataDirectory[IMAGE_DIRECTORY_ENTRY_IMPORT].VirtualAddress);
    unix_name = (void *)GetProcAddress(GetModuleHandleW(L"kernel32"), "wine_get_unix_file_name");
    for (; library->Name; library++) {
        IMAGE_THUNK_DATA *named = (void *)(base + library->OriginalFirstThunk);
        for (void **slot = (void *)(base + library->FirstThunk); named->u1.AddressOfData; named++, slot++) {
            if (IMAGE_SNAP_BY_ORDINAL(named->u1.Ordinal)) continue;
            const char *name = (const char *)((IMAGE_IMPORT_BY_NAME *)(base + named->u1.AddressOfData))->Name;
            for (size_t at = 0; at < ARRAYSIZE(REPLACED); at++) {
                DWORD was;
                if (strcmp(name, REPLACED[at].name) || !VirtualProtect(slot, sizeof *slot, PAGE_READWRITE, &was)) continue;
                *slot = REPLACED[at].instead;
                VirtualProtect(slot, sizeof *slot, was, &was);
            }
        }
    }
}
