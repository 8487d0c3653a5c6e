-- Shows with Tarantool alone that wal_mode = 'fsync' is void after an ordinary restart.
-- Run it twice in an empty folder: tarantool tarantool-reopened-log.lua

local fio = require('fio')
local O_SYNC = tonumber('4010000', 8)

box.cfg{wal_mode = 'fsync', log_level = 1}
box.space._schema:replace{'written'}

for _, descriptor in ipairs(fio.listdir('/proc/self/fd')) do
    local path = fio.readlink('/proc/self/fd/' .. descriptor) or ''
    if path:match('%.xlog$') then
        local about = io.open('/proc/self/fdinfo/' .. descriptor):read('*a')
        local flags = tonumber(about:match('flags:%s*(%d+)'), 8)
        local synced = bit.band(flags, O_SYNC) == O_SYNC
        print(fio.basename(path) .. (synced and ' has O_SYNC' or ' lacks O_SYNC'))
    end
end
os.exit(0)
