/**
 * Help paragraphs on how to specify a position in a partition, such as an offset or a time (see
 * `parsePosition`).
 */
export const POSITION_HELP: readonly string[] = [
  'A position is one of:',
  `  beginning, end         start or end of each partition (also earliest, latest)
  42                     an offset
  +5, -5                 5 after the beginning, or 5 before the end
  90s, 15m, 1h30m, 2d    that long ago
  2026-01-31T12:00:00Z   a time with a UTC offset, or a date in UTC
  @1790000000000         Unix time in milliseconds (seconds if up to 10 digits)`,
]

/** Help paragraphs on the input formats of `produce`. */
export const PRODUCE_HELP: readonly string[] = [
  'The input is UTF-8 text, unless you pass --binary or --single-record. A byte order mark and line ends (LF, ' +
    'CRLF or CR) are removed. Blank lines are skipped, but with --empty-as-null an empty line is a null value ' +
    'if lines are not split into fields.',
  'Tokens in --format. Each field ends at the text that follows it, and the last one at the end of the line:',
  `  %k %v                key, value
  %k{hex} %v{base64}   key or value, decoded from hex or base64
  %p %T                partition, timestamp in milliseconds
  %h                   headers as name=value,name=value
  %% \\t \\\\ \\xHH        percent sign, tab, backslash, any byte`,
  'With --from-json, each line is an object with "value" and optionally "key", "headers", "partition" and ' +
    '"timestamp". The fields "topic" and "offset" are ignored. A value can be a string, null, base64 or JSON:',
  `  {"key":"k1","value":"text","headers":{"source":"shop"}}
  {"value":{"base64":"AAEC"}}
  {"value":{"json":{"id":17}}}`,
  'Keys are hashed with murmur2, as in the Java client. The command stops at the first rejected record and ' +
    'reports what was stored. Ctrl-C flushes the records read so far; a second Ctrl-C exits immediately.',
  'With --acks all (the default), the producer is idempotent: its retries create no duplicates.',
]

/** Help paragraphs on the positions, output format and group mode of `consume`. */
export const CONSUME_HELP: readonly string[] = [
  ...POSITION_HELP,
  'A range excludes its end. Examples: 10-20, :20, 10:end, @2h:1h, @2026-01-31:@2026-02-01.',
  'Without --group, times select records by their timestamp, in whatever order they were written. An end time therefore reads to the current end of each partition.',
  'A new share group starts at the end, unless its config share.auto.offset.reset is earliest.',
  'Tokens in --format:',
  `  %t %p %o             topic, partition, offset
  %k %v                key, value (empty if null; %s is the same as %v)
  %k{hex} %v{base64}   key or value, encoded as hex or base64
  %K %S                size of the key, size of the value in bytes (-1 if null)
  %h                   headers as name=value,name=value
  %T %d                timestamp in milliseconds, timestamp as a UTC time
  %i                   number of records printed so far
  %%                   percent sign
  \\n \\r \\t \\0 \\\\ \\xHH  escape sequences`,
  'With --json, each record is an object with "topic", "partition", "offset", "timestamp", "key", "value" ' +
    'and "headers". Bytes that are not valid UTF-8 are printed as {"base64":"..."}.',
  'With --group, --from applies only to partitions without a committed offset. Offsets are committed every ' +
    '5 seconds and on exit, so a killed consumer prints the uncommitted records again.',
]
