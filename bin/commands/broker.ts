import type { Command } from 'commander'
import type { BrokerDuty } from '../../src/base/broker-duty.ts'
import { brokerDuties } from '../../src/client/broker-duties.ts'
import { ClientError } from '../../src/client/client-error.ts'
import {
  type BrokerDescription,
  brokersOf,
  describeLogDirectories,
  type LogDirectory,
  metadataVoters,
  unregisterBroker,
} from '../../src/client/cluster-admin.ts'
import { listTopics } from '../../src/client/topic-admin.ts'
import { CliError, EXIT_NOT_FOUND, EXIT_OK } from '../exit-code.ts'
import { parseWhole } from '../parse.ts'
import { formatBytes } from '../progress.ts'
import type { Session } from '../session.ts'
import { renderTable } from '../table.ts'
import type { Wiring } from '../wiring.ts'
import { brokerDutyCommands } from './broker-duty.ts'

/** A broker, and its part in the partitions of the cluster. */
interface BrokerShare extends BrokerDescription {
  /** Partitions that it leads. */
  readonly leads: number
  readonly replicas: number
  /** Replicas that have all that is committed. */
  readonly inSync: number
  readonly state: BrokerDuty | 'active'
  /** Whether it votes in the metadata quorum; null if the controller did not respond. */
  readonly voter: boolean | null
}

/** `broker list`: a line for each broker. */
async function brokerList(session: Session): Promise<number> {
  const { io, json } = session
  const brokers = await sharesOf(session)
  if (json) {
    for (const broker of brokers) await io.out(`${JSON.stringify(jsonOf(broker))}\n`)
    return EXIT_OK
  }
  const rows = brokers.map((broker) => [
    broker.brokerId,
    `${broker.host}:${broker.port}`,
    broker.rack ?? '-',
    broker.leads,
    broker.replicas,
    broker.inSync,
    rolesOf(broker),
  ])
  const heading = [
    { title: 'BROKER', numeric: true },
    { title: 'ADDRESS', name: true },
    { title: 'RACK' },
    { title: 'LEADERS', numeric: true },
    { title: 'REPLICAS', numeric: true },
    { title: 'IN SYNC', numeric: true },
    { title: 'ROLE' },
  ]
  await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  return EXIT_OK
}

/** `broker describe`: the named ones, or all, with their directories. */
async function brokerDescribe(session: Session, ids: readonly string[]): Promise<number> {
  const { io, json } = session
  const all = await sharesOf(session)
  const wanted = ids.length === 0 ? all.map(({ brokerId }) => brokerId) : ids.map(parseWhole)
  const missing = wanted.find((id) => !all.some(({ brokerId }) => brokerId === id))
  if (missing !== undefined)
    throw new CliError(
      `broker ${missing} does not exist (broker IDs in this cluster: ${all.map(({ brokerId }) => brokerId).join(', ')})`,
      EXIT_NOT_FOUND,
    )
  for (const broker of all.filter(({ brokerId }) => wanted.includes(brokerId))) {
    const directories = await directoriesOf(session, broker)
    if (json) {
      const list = directories?.map(({ path, totalBytes, usableBytes }) => ({
        path,
        totalBytes,
        usableBytes,
      }))
      await io.out(`${JSON.stringify({ ...jsonOf(broker), directories: list ?? null })}\n`)
    } else await io.out(textOf(broker, directories))
  }
  return EXIT_OK
}

/** null: the broker does not say. */
async function directoriesOf({ cluster }: Session, broker: BrokerShare): Promise<LogDirectory[] | null> {
  if (broker.fenced) return null
  try {
    return await describeLogDirectories(cluster, broker.brokerId)
  } catch (error) {
    if (error instanceof ClientError) return null
    throw error
  }
}

function textOf(broker: BrokerShare, directories: readonly LogDirectory[] | null): string {
  const { brokerId, host, port, rack, leads, replicas, inSync } = broker
  const role = rolesOf(broker)
  const places = directories?.map(({ path, totalBytes, usableBytes }) => {
    if (totalBytes === null || usableBytes === null) return `  data      ${path}`
    return `  data      ${path}, ${formatBytes(usableBytes)} of ${formatBytes(totalBytes)} free`
  })
  const lines = [
    `broker ${brokerId}${role === '' ? '' : ` (${role})`}`,
    `  address   ${host}:${port}`,
    `  rack      ${rack ?? '-'}`,
    `  replicas  ${replicas} (${inSync} in sync, leader of ${leads})`,
    ...(places ?? ['  data      unknown (the broker did not respond)']),
  ]
  return `${lines.join('\n')}\n`
}

function rolesOf({ controller, voter, fenced, state }: BrokerShare): string {
  const roles = [
    controller ? 'controller' : voter === true ? 'voter' : '',
    fenced ? 'fenced' : '',
    state === 'active' ? '' : state,
  ]
  return roles.filter((role) => role !== '').join(', ')
}

function jsonOf({ brokerId, leads, ...facts }: BrokerShare): object {
  return { broker: brokerId, leaders: leads, ...facts }
}

async function sharesOf({ cluster }: Session): Promise<BrokerShare[]> {
  const [{ brokers }, topics, duties] = await Promise.all([
    cluster.retrying({}, () => brokersOf(cluster)),
    listTopics(cluster),
    brokerDuties(cluster),
  ])
  const voters = brokers.some(({ controller }) => controller) ? await votersOrNull(cluster) : null
  const shares = new Map(brokers.map(({ brokerId }) => [brokerId, { leads: 0, replicas: 0, inSync: 0 }]))
  for (const { leaderId, replicas, inSync } of topics.flatMap(({ partitions }) => partitions)) {
    const leader = shares.get(leaderId)
    if (leader !== undefined) leader.leads++
    for (const id of replicas) {
      const share = shares.get(id)
      if (share === undefined) continue
      share.replicas++
      if (inSync.includes(id)) share.inSync++
    }
  }
  return brokers.map((broker) => {
    const state = duties.get(broker.brokerId) ?? 'active'
    return {
      ...broker,
      ...shares.get(broker.brokerId)!,
      state,
      voter: voters?.includes(broker.brokerId) ?? null,
    }
  })
}

function votersOrNull(cluster: Session['cluster']): Promise<readonly number[] | null> {
  return metadataVoters(cluster).catch((error: unknown) => {
    if (error instanceof ClientError) return null
    throw error
  })
}

/** `broker unregister`: for one that never comes back. */
async function brokerUnregister({ io, json, cluster }: Session, id: number): Promise<number> {
  await unregisterBroker(cluster, id)
  if (json) await io.out(`${JSON.stringify({ broker: id, unregistered: true })}\n`)
  else io.note(`unregistered broker ${id}`)
  return EXIT_OK
}

/** The `broker` group of commands. */
export function brokerCommands(program: Command, wiring: Wiring): void {
  const broker = program.command('broker').description('list, add, drain and remove brokers')
  const list = broker
    .command('list')
    .alias('ls')
    .description('list brokers with their leader and replica counts')
    .action(() => wiring.client(list, brokerList))
  wiring.example(list, 'millrace broker list')
  const describe = broker
    .command('describe')
    .argument('[id...]', 'broker IDs')
    .description('show broker details and free disk space (default: all brokers)')
    .action((ids: string[]) => wiring.client(describe, (session) => brokerDescribe(session, ids)))
  wiring.example(describe, 'millrace broker describe 2')
  brokerDutyCommands(broker, wiring)
  const unregister = broker
    .command('unregister')
    .argument('<id>', 'broker ID', parseWhole)
    .description('remove a permanently stopped broker from the cluster metadata')
    .action((id: number) => wiring.client(unregister, (session) => brokerUnregister(session, id)))
  wiring.example(unregister, 'millrace broker unregister 4')
}
