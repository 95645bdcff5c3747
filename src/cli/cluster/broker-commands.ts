import {
  approveReplacement,
  cancelReplacement,
  visibleBrokerStates,
} from '../../kafka-client/admin/broker-state-admin.ts'
import {
  type BrokerDescription,
  describeBrokers,
  describeLogDirectories,
  describeMetadataVoters,
  type LogDirectory,
  unregisterBroker,
} from '../../kafka-client/admin/cluster-admin.ts'
import { ignoreClientError } from '../../kafka-client/client-error.ts'
import { countReplicas, listPlacements } from '../../kafka-client/reassignment/partition-placement.ts'
import { formatPartitions } from '../../kafka-client/topic-partition.ts'
import type { BrokerState } from '../../model/broker/broker-state.ts'
import { CliError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { formatBytes } from '../common/io/format-quantities.ts'
import { toSnakeCase } from '../common/io/json-output.ts'
import { checkBrokerExists } from '../common/names/name-arguments.ts'
import { collectIntegers, parseNonNegative } from '../common/option-parsers.ts'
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
async function brokerList(session: CliSession): Promise<void> {
  const { output } = session
  const brokers = await fetchBrokerSummaries(session)
  await output.list(brokers, {
    toJson,
    columns: [
      { title: 'BROKER', numeric: true, value: (broker) => broker.brokerId },
      { title: 'ADDRESS', name: true, value: (broker) => `${broker.host}:${broker.port}` },
      { title: 'RACK', value: (broker) => broker.rack },
      { title: 'HOST ID', isHidden: !brokers.some(({ hostId }) => hostId), value: (broker) => broker.hostId },
      { title: 'LEADERS', numeric: true, value: (broker) => broker.leaderCount },
      { title: 'REPLICAS', numeric: true, value: (broker) => broker.replicas },
      { title: 'IN SYNC', numeric: true, value: (broker) => broker.inSync },
      { title: 'ROLE', value: formatRoles },
    ],
  })
}

/**
 * Implements `broker describe`: prints the details and log directories of the given brokers, or of all
 * brokers.
 */
async function brokerDescribe(session: CliSession, ids: readonly number[]): Promise<void> {
  const { output, cluster } = session
  const brokers = await fetchBrokerSummaries(session)
  const brokerIds = brokers.map(({ brokerId }) => brokerId)
  const selectedIds = ids.length === 0 ? brokerIds : ids
  for (const id of selectedIds) checkBrokerExists(brokerIds, id)
  for (const broker of brokers.filter(({ brokerId }) => selectedIds.includes(brokerId))) {
    const directories = broker.fenced
      ? null
      : await describeLogDirectories(cluster, broker.brokerId).catch(ignoreClientError)
    const list = directories?.map(({ path, totalBytes, usableBytes }) => ({ path, totalBytes, usableBytes }))
    await output.data(
      { ...toJson(broker), disks: toSnakeCase(list ?? null) },
      formatBroker(broker, directories),
    )
  }
}

function formatBroker(broker: BrokerSummary, directories: readonly LogDirectory[] | null): string {
  const { brokerId, host, port, rack, hostId, leaderCount, replicas, inSync } = broker
  const role = formatRoles(broker)
  const directoryLines = directories?.map(({ path, totalBytes, usableBytes }) => {
    if (totalBytes === null || usableBytes === null) return `  data      ${path}`
    return `  data      ${path}, ${formatBytes(usableBytes)} of ${formatBytes(totalBytes)} free`
  })
  const lines = [
    `broker ${brokerId}${role === '' ? '' : ` (${role})`}`,
    `  address   ${host}:${port}`,
    `  rack      ${rack ?? '-'}`,
    ...(hostId === undefined ? [] : [`  host ID   ${hostId}`]),
    `  replicas  ${replicas} (${inSync} in sync, leader of ${leaderCount})`,
    ...(directoryLines ?? ['  data      unknown (the broker did not respond)']),
  ]
  return lines.join('\n')
}

function formatRoles({ controller, voter, fenced, state }: BrokerSummary): string {
  const roles = [
    controller ? 'controller' : voter === true ? 'voter' : '',
    fenced ? 'fenced' : '',
    state === 'active' ? '' : state,
  ]
  return roles.filter((role) => role !== '').join(', ')
}

function toJson({ brokerId, leaderCount, fenced, ...fields }: BrokerSummary) {
  return toSnakeCase({ id: brokerId, online: !fenced, leaders: leaderCount, ...fields })
}

async function fetchBrokerSummaries({ cluster }: CliSession): Promise<BrokerSummary[]> {
  const [{ brokers }, placements, states] = await Promise.all([
    cluster.withRetries({}, () => describeBrokers(cluster)),
    listPlacements(cluster),
    visibleBrokerStates(cluster),
  ])
  const voters = brokers.some(({ controller }) => controller)
    ? await describeMetadataVoters(cluster).catch(ignoreClientError)
    : null
  return brokers.map((broker) => {
    const state = states.get(broker.brokerId) ?? 'active'
    return {
      ...broker,
      ...countReplicas(placements, broker.brokerId),
      state,
      voter: voters?.includes(broker.brokerId) ?? null,
    }
  })
}

/** Implements `broker unregister`: removes a permanently stopped broker from the cluster metadata. */
async function brokerUnregister({ output, cluster }: CliSession, id: number): Promise<void> {
  await unregisterBroker(cluster, id)
  await output.status({ broker: id, unregistered: true }, `unregistered broker ${id}`)
}

/** Implements `broker replace`: lets a stopped broker return once with an empty data directory. */
async function brokerReplace(
  { io, output, cluster }: CliSession,
  id: number,
  options: { readonly acceptLoss?: boolean; readonly cancel?: boolean },
): Promise<void> {
  if (options.cancel === true) {
    await cancelReplacement(cluster, id)
    return output.status(
      { broker: id, replacing: false },
      `broker ${id} may no longer join with an empty data directory`,
    )
  }
  const { brokers } = await cluster.withRetries({}, () => describeBrokers(cluster))
  checkBrokerExists(
    brokers.map(({ brokerId }) => brokerId),
    id,
  )
  const lost = (await listPlacements(cluster)).filter(({ replicas }) => replicas.every((node) => node === id))
  if (lost.length > 0 && options.acceptLoss !== true)
    throw new CliError(
      `broker ${id} has the only replica of ${formatPartitions(lost)}: start it with its old disk, or pass --accept-loss to give up those records`,
    )
  if (brokers.some(({ brokerId, fenced }) => brokerId === id && !fenced))
    io.log(`waiting for the controller to detect that broker ${id} has stopped`)
  await approveReplacement(cluster, id)
  await output.status(
    { broker: id, replacing: true },
    `broker ${id} may now join with an empty data directory`,
  )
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
    .argument('[id...]', 'broker IDs', collectIntegers)
    .description('show broker details and free disk space (default: all brokers)')
    .kafkaAction(brokerDescribe)
    .examples('millrace broker describe 2')
  addBrokerLifecycleCommands(broker)
  broker
    .command('replace')
    .argument('<id>', 'broker ID', parseNonNegative)
    .description('let a broker that lost its disk rejoin with an empty data directory')
    .option('--accept-loss', 'proceed even if the broker had the only replica of a partition')
    .option('--cancel', 'withdraw an approval that has not been used')
    .kafkaAction(brokerReplace)
    .details(
      'Run this before or after you start the replacement with the old node.id and --join or --peers. The approval ends when the broker returns with any disk. Once a new disk has joined, the old one is rejected.',
    )
    .examples('millrace broker replace 3')
  broker
    .command('unregister')
    .argument('<id>', 'broker ID', parseNonNegative)
    .description('remove a permanently stopped broker from the cluster metadata')
    .kafkaAction(brokerUnregister)
    .examples('millrace broker unregister 4')
}
