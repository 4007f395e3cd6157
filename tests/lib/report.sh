# shellcheck shell=bash disable=SC2154,SC2034 # lib.sh sets and reads the variables
# Ends a script with the duration of each step and the numbers of passed and failed tests, from the logs of its steps.
#
# Invariant: a script that exits before it sets complete=yes reports at least one failed test. After Ctrl-C, it reports
# no numbers, because they would be incomplete.

export KVS_STEP_TIMES=$root/$logs/times.tsv
: >"$KVS_STEP_TIMES"
counted_logs=("$logs")
complete=no

report() {
  local output
  [ "$is_interrupted" = no ] || return 0
  output=$(find "${counted_logs[@]}" -name '*.log' -exec grep -ahE '^(test result|passed at the second attempt): ' {} + 2>/dev/null)
  sort --numeric-sort --reverse "$KVS_STEP_TIMES" | awk -F '\t' '{ printf "%5d s  %s\n", $1, $2 }'
  grep '^passed at' <<<"$output"
  final=$(awk -v complete=$complete '/^test result/ { passed += $4; failed += $6; ignored += $8 }
    END { printf "%d passed, %d failed, %d skipped", passed, failed || complete == "yes" ? failed : 1, ignored }' <<<"$output")
}
at_exit report
