import { readFile } from 'node:fs/promises'
import { logFileIn } from '../../support/brokers/broker-cluster.ts'

/** The location of the debug logs of stopped brokers. */
interface BrokerLogs {
  readonly directory: string
  readonly brokers: number
  /** Converts a broker's log timestamp to the true Unix time. Default: no correction. */
  readonly trueMs?: (broker: number, loggedMs: number) => number
}

/**
 * Returns, for each state machine of a service, the ascending Unix times (ms) at which a new leader loaded
 * it.
 */
export async function readElectionTimes(
  { directory, brokers, trueMs = (_broker, ms) => ms }: BrokerLogs,
  service: string,
  machineCount: number,
): Promise<readonly (readonly number[])[]> {
  const elections = Array.from({ length: machineCount }, (): number[] => [])
  const loaded = `"msg":"${service} loaded"`
  for (let id = 1; id <= brokers; id++)
    for (const line of (await readFile(logFileIn(directory, id), 'utf8')).split('\n')) {
      if (!line.includes(loaded)) continue
      const { partition, time } = JSON.parse(line) as { readonly partition: number; readonly time: string }
      elections[partition]!.push(trueMs(id, Date.parse(time)))
    }
  for (const times of elections) times.sort((one, other) => one - other)
  return elections
}
