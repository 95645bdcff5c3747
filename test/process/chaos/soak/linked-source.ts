import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import type { Cluster } from '../../../../src/kafka-client/cluster.ts'
import { BrokerCluster } from '../../../support/brokers/broker-cluster.ts'
import { secureBrokers } from '../../../support/brokers/security-init.ts'
import { createTopic } from '../../../support/clients/create-topic.ts'
import { checkHistory } from '../../crash/checker.ts'
import { readCommittedRecords } from '../../crash/committed-records.ts'
import { type CrashEvent, parseValue } from '../../crash/history.ts'
import type { Violation } from '../../crash/violations.ts'
import { millraceProducer } from '../../crash/workload.ts'
import { READY_MS_MAX } from '../chaos-runner.ts'
import { eventually } from '../workloads/workload.ts'

/** A second secured cluster with a producer, whose topic the cluster under test mirrors. */
export interface LinkedSource {
  /** The arguments of the CLI command that creates the link. */
  readonly linkCommand: readonly string[]
  /** Stops the source, and checks that the mirror has every acknowledged record at its offset. */
  finish(mirror: Cluster): Promise<readonly Violation[]>
}

export const MIRRORED_TOPIC = 'soak-mirrored'
const PARTITIONS = 3
const CATCH_UP_MS = 60_000

/** Starts the source. Call it before securing the other cluster, because it changes the clients' credentials. */
export async function startLinkedSource(
  directory: string,
  host: string,
  settings: Readonly<Record<string, string>>,
  tickMs: number,
): Promise<LinkedSource> {
  await mkdir(directory)
  const configOf = await secureBrokers(directory, [host])
  const hosts = [{ host, port: 9092, peerPort: 9192 }]
  const source = new BrokerCluster({ directory, hosts, settings, configOf, readyMs: READY_MS_MAX })
  await source.startAll()
  const { bootstrap } = source
  await createTopic(bootstrap, MIRRORED_TOPIC, PARTITIONS)
  const events: CrashEvent[] = []
  const record = (event: CrashEvent): void => void events.push(event)
  const target = { bootstrap, topic: MIRRORED_TOPIC, partitions: PARTITIONS }
  const producer = await millraceProducer({ ...target, record, tickMs, recordsPerTick: PARTITIONS })
  const login = ['--source-config', join(directory, 'security', 'client.properties')]
  return {
    linkCommand: ['link', 'create', 'source', '--from', bootstrap, '--topics', MIRRORED_TOPIC, ...login],
    async finish(mirror) {
      await producer.stop()
      let violations: readonly Violation[] = []
      const failure = await eventually(async () => {
        const log = await readCommittedRecords(mirror, MIRRORED_TOPIC, ({ offset, value }) => ({
          offset,
          written: parseValue(String(value)),
        }))
        violations = checkHistory(events, log)
        return violations[0]?.detail ?? null
      }, CATCH_UP_MS)
      await source.stop(1)
      if (failure !== null && violations.length === 0) violations = [{ rule: 'unreadable', detail: failure }]
      return violations.map(({ rule, detail }) => ({ rule: `link: ${rule}`, detail }))
    },
  }
}
