#!/bin/bash
# nightly.sh [NAME...] runs labs of nightly.txt one after the other, by default all, and prints one table. It fails if a
# lab fails, or takes an hour. The output of each is in bin/nightly/NAME.log. With --list, it prints the names.
set -u -f
cd "$(dirname "$0")/.."
labs=${REQUORUM_NIGHTLY_LABS:-e2e/nightly.txt}
logs=${REQUORUM_NIGHTLY_LOGS:-bin/nightly}

names() { awk '!/^#/ && NF { print $1 }' "$labs"; }
arguments() { awk -v name="$1" '$1 == name { $1 = ""; print substr($0, 2) }' "$labs"; }

if [ "${1:-}" = --list ]; then
	names
	exit
fi
[ $# != 0 ] || set -- $(names)
for name; do
	[ -n "$(arguments "$name")" ] || { echo "there is no lab $name; there are:" $(names); exit 2; } >&2
done

mkdir -p "$logs"
table=$'| lab | command | result | minutes |\n| --- | --- | --- | --- |'
code=0
# timeout gives a lab a process group of its own, which Ctrl-C does not reach.
trap 'kill "$lab"; wait; exit 130' INT TERM
for name; do
	echo "$name: make $(arguments "$name") >$logs/$name.log" >&2
	SECONDS=0
	MAKEFLAGS= timeout --kill-after 30s 59m make $(arguments "$name") >"$logs/$name.log" 2>&1 </dev/null &
	lab=$!
	wait "$lab"
	case $? in
	0) result=passed ;;
	124 | 137) result="TOO SLOW" ;;
	*) result=FAILED ;;
	esac
	if [ "$result" != passed ]; then
		code=1
		tail -n 60 "$logs/$name.log" >&2
	fi
	table+=$'\n'"| $name | \`make $(arguments "$name")\` | $result | $(((SECONDS + 59) / 60)) |"
done
echo "$table"
exit $code
