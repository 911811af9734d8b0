# Runs the driver of the program $3 on a copy of the system $1, which it mounts on the empty directory $2.
# The caller provides new namespaces, so the mounts and all processes end with the driver.
mount -t tmpfs tmpfs "$2"
mkdir "$2/changes" "$2/work" "$2/root"
mount -t overlay -o "lowerdir=$1,upperdir=$2/changes,workdir=$2/work" overlay "$2/root"
mount -t proc proc "$2/root/proc"
mount -t tmpfs tmpfs "$2/root/dev/shm"
cp -r "$(dirname "$0")" "$2/root/test"
hostname localhost
exec chroot "$2/root" bash /test/driver.sh "$3"
