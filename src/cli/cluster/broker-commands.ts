import type { BrokerState } from '../../broker/model/broker-state.ts'
import { describeBrokerStates } from '../../sdk/kafka/broker-state-admin.ts'
import { ClientError } from '../../sdk/kafka/client-error.ts'
import {
  type BrokerDescription,
  describeBrokers,
  describeLogDirectories,
  describeMetadataVoters,
  type LogDirectory,
  unregisterBroker,
} from '../../sdk/kafka/cluster-admin.ts'
import { listTopics } from '../../sdk/kafka/topic-admin.ts'
import { CliError, EXIT_NOT_FOUND, EXIT_OK } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { formatBytes } from '../common/io/progress-bar.ts'
import { renderTable } from '../common/io/table.ts'
import { parseNonNegative } from '../common/option-parsers.ts'
import { addBrokerLifecycleCommands } from './broker-lifecycle-commands.ts'

/** A broker with its state and its leader and replica counts. */
interface BrokerSummary extends BrokerDescription {
  /** The number of partitions that the broker leads. */
  readonly leaderCount: number
  readonly replicas: number
  /** The number of the broker's replicas that are in sync. */
  readonly inSync: number
  readonly state: BrokerState | 'active'
  /** Whether the broker is a voter in the metadata quorum, or null if the controller did not respond. */
  readonly voter: boolean | null
}

/** Implements `broker list`: prints one line per broker. */
async function brokerList(session: CliSession): Promise<number> {
  const { io, json } = session
  const brokers = await fetchBrokerSummaries(session)
  if (json) {
    for (const broker of brokers) await io.out(`${JSON.stringify(toJson(broker))}\n`)
    return EXIT_OK
  }
  const rows = brokers.map((broker) => [
    broker.brokerId,
    `${broker.host}:${broker.port}`,
    broker.rack ?? '-',
    broker.leaderCount,
    broker.replicas,
    broker.inSync,
    formatRoles(broker),
  ])
  const columns = [
    { title: 'BROKER', numeric: true },
    { title: 'ADDRESS', name: true },
    { title: 'RACK' },
    { title: 'LEADERS', numeric: true },
    { title: 'REPLICAS', numeric: true },
    { title: 'IN SYNC', numeric: true },
    { title: 'ROLE' },
  ]
  await io.out(renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour }))
  return EXIT_OK
}

/**
 * Implements `broker describe`: prints the details and log directories of the given brokers, or of all
 * brokers.
 */
async function brokerDescribe(session: CliSession, ids: readonly string[]): Promise<number> {
  const { io, json } = session
  const brokers = await fetchBrokerSummaries(session)
  const selectedIds = ids.length === 0 ? brokers.map(({ brokerId }) => brokerId) : ids.map(parseNonNegative)
  const missing = selectedIds.find((id) => !brokers.some(({ brokerId }) => brokerId === id))
  if (missing !== undefined)
    throw new CliError(
      `broker ${missing} does not exist (broker IDs in this cluster: ${brokers.map(({ brokerId }) => brokerId).join(', ')})`,
      EXIT_NOT_FOUND,
    )
  for (const broker of brokers.filter(({ brokerId }) => selectedIds.includes(brokerId))) {
    const directories = await fetchLogDirectories(session, broker)
    if (json) {
      const list = directories?.map(({ path, totalBytes, usableBytes }) => ({
        path,
        totalBytes,
        usableBytes,
      }))
      await io.out(`${JSON.stringify({ ...toJson(broker), directories: list ?? null })}\n`)
    } else await io.out(formatBroker(broker, directories))
  }
  return EXIT_OK
}

/** Returns a broker's log directories, or null if the broker is fenced or the request fails. */
async function fetchLogDirectories(
  { cluster }: CliSession,
  broker: BrokerSummary,
): Promise<LogDirectory[] | null> {
  if (broker.fenced) return null
  try {
    return await describeLogDirectories(cluster, broker.brokerId)
  } catch (error) {
    if (error instanceof ClientError) return null
    throw error
  }
}

function formatBroker(broker: BrokerSummary, directories: readonly LogDirectory[] | null): string {
  const { brokerId, host, port, rack, leaderCount, replicas, inSync } = broker
  const role = formatRoles(broker)
  const directoryLines = directories?.map(({ path, totalBytes, usableBytes }) => {
    if (totalBytes === null || usableBytes === null) return `  data      ${path}`
    return `  data      ${path}, ${formatBytes(usableBytes)} of ${formatBytes(totalBytes)} free`
  })
  const lines = [
    `broker ${brokerId}${role === '' ? '' : ` (${role})`}`,
    `  address   ${host}:${port}`,
    `  rack      ${rack ?? '-'}`,
    `  replicas  ${replicas} (${inSync} in sync, leader of ${leaderCount})`,
    ...(directoryLines ?? ['  data      unknown (the broker did not respond)']),
  ]
  return `${lines.join('\n')}\n`
}

function formatRoles({ controller, voter, fenced, state }: BrokerSummary): string {
  const roles = [
    controller ? 'controller' : voter === true ? 'voter' : '',
    fenced ? 'fenced' : '',
    state === 'active' ? '' : state,
  ]
  return roles.filter((role) => role !== '').join(', ')
}

function toJson({ brokerId, leaderCount, ...fields }: BrokerSummary): object {
  return { broker: brokerId, leaders: leaderCount, ...fields }
}

async function fetchBrokerSummaries({ cluster }: CliSession): Promise<BrokerSummary[]> {
  const [{ brokers }, topics, states] = await Promise.all([
    cluster.withRetries({}, () => describeBrokers(cluster)),
    listTopics(cluster),
    describeBrokerStates(cluster),
  ])
  const voters = brokers.some(({ controller }) => controller) ? await votersOrNull(cluster) : null
  const countsByBroker = new Map(
    brokers.map(({ brokerId }) => [brokerId, { leaderCount: 0, replicas: 0, inSync: 0 }]),
  )
  for (const { leaderId, replicas, inSync } of topics.flatMap(({ partitions }) => partitions)) {
    const leader = countsByBroker.get(leaderId)
    if (leader !== undefined) leader.leaderCount++
    for (const id of replicas) {
      const counts = countsByBroker.get(id)
      if (counts === undefined) continue
      counts.replicas++
      if (inSync.includes(id)) counts.inSync++
    }
  }
  return brokers.map((broker) => {
    const state = states.get(broker.brokerId) ?? 'active'
    return {
      ...broker,
      ...countsByBroker.get(broker.brokerId)!,
      state,
      voter: voters?.includes(broker.brokerId) ?? null,
    }
  })
}

function votersOrNull(cluster: CliSession['cluster']): Promise<readonly number[] | null> {
  return describeMetadataVoters(cluster).catch((error: unknown) => {
    if (error instanceof ClientError) return null
    throw error
  })
}

/** Implements `broker unregister`: removes a permanently stopped broker from the cluster metadata. */
async function brokerUnregister({ io, json, cluster }: CliSession, id: number): Promise<number> {
  await unregisterBroker(cluster, id)
  if (json) await io.out(`${JSON.stringify({ broker: id, unregistered: true })}\n`)
  else io.log(`unregistered broker ${id}`)
  return EXIT_OK
}

/** Registers the `broker` command and its subcommands. */
export function addBrokerCommands(program: CliCommand): void {
  const broker = program.command('broker').description('list, add, drain and remove brokers')
  broker
    .command('list')
    .alias('ls')
    .description('list brokers with their leader and replica counts')
    .kafkaAction(brokerList)
    .examples('millrace broker list')
  broker
    .command('describe')
    .argument('[id...]', 'broker IDs')
    .description('show broker details and free disk space (default: all brokers)')
    .kafkaAction(brokerDescribe)
    .examples('millrace broker describe 2')
  addBrokerLifecycleCommands(broker)
  broker
    .command('unregister')
    .argument('<id>', 'broker ID', parseNonNegative)
    .description('remove a permanently stopped broker from the cluster metadata')
    .kafkaAction(brokerUnregister)
    .examples('millrace broker unregister 4')
}
