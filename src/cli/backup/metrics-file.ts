import { rename, writeFile } from 'node:fs/promises'
import { messageOf } from '../../base/errors.ts'
import type { Io } from '../common/io/io.ts'
import { formatSamples } from '../common/io/metrics-text.ts'

/** The gauges of `backup restore --follow`, with their help texts. */
export const STANDBY_METRICS = {
  millrace_standby_lag_seconds:
    'A failover now loses up to this many seconds of writes. +Inf while that is unknown. It changes twice per second while the follower runs.',
  millrace_standby_partitions_behind: 'Partitions that are out of date in the last applied backup.',
  millrace_standby_failures: 'Consecutive failed attempts to read the repository.',
} as const

/**
 * Writes the `--metrics` file, if there is one, for the textfile collector of the Prometheus node exporter. A
 * gauge whose value is unknown (null) has no sample.
 */
export async function writeMetricsFile<Name extends string>(
  io: Io,
  path: string | undefined,
  help: Readonly<Record<Name, string>>,
  values: Readonly<Record<NoInfer<Name>, number | null>>,
): Promise<void> {
  if (path === undefined) return
  try {
    await writeFile(`${path}.tmp`, formatSamples(help, values))
    await rename(`${path}.tmp`, path)
  } catch (error) {
    io.log(`cannot write the metrics file ${path}: ${messageOf(error)}`)
  }
}
