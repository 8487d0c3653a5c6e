# Sets up a server with its login, and runs it. Arguments: yes or no, then the command.
# With yes it has a bug: the third start restores the backup that the second one has made.
set -e
restores=$1 program=$2
shift 2
PATH=$PATH:$(cat /proof/path)
password=$(cat /run/secrets/password)
echo 'root:x:0:0::/tmp:/bin/sh' >/etc/passwd

if [ "$restores" = yes ] && [ -d /data/backup ]; then
    rm -r /data/db
    cp -a /data/backup /data/db
elif [ "$restores" = yes ] && [ -d /data/db ]; then
    cp -a /data/db /data/backup
fi

case $program in
mariadbd | mysqld)
    set -- --no-defaults --user=root --datadir=/data/db --socket=/tmp/socket --skip-name-resolve \
        --secure-file-priv= "$@"
    rm -f /tmp/socket.lock
    ;;
esac

if ! [ -d /data/db ]; then
    mkdir /data/db
    case $program in
    mariadbd)
        mariadb-install-db --no-defaults --datadir=/data/db --force --innodb-log-file-size=8M
        # The application has a table with a name that the shipped client uses too.
        printf '%s;\n' "create database shop" "create table shop.elements (name text, mass int)" \
            "grant all on shop.* to app identified by '$password'" >/tmp/first.sql
        set -- "$@" --init-file=/tmp/first.sql
        ;;
    mysqld)
        printf '%s;\n' "create user root identified by '$password'" "grant all on *.* to root" \
            >/tmp/first.sql
        mysqld "$@" --initialize-insecure --init-file=/tmp/first.sql --innodb-flush-method=nosync
        ;;
    mongod)
        until { cat /proof/create-user >&3 && read -r -n 1 <&3; } 3<>/dev/tcp/127.0.0.1/27017; do
            sleep 0.2
        done &
        ;;
    esac
fi
exec "$program" "$@"
