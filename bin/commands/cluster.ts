import type { Command } from 'commander'
import { describeCluster } from '../../src/client/cluster-admin.ts'
import { describeFeatures, type FeatureDescription } from '../../src/client/feature-admin.ts'
import { EXIT_OK } from '../exit-code.ts'
import type { Session } from '../session.ts'
import { renderTable } from '../table.ts'
import type { Wiring } from '../wiring.ts'
import { clusterFeaturesCommand, FINALISED, levelState } from './cluster-features.ts'
import { clusterHealthCommand } from './cluster-health.ts'
import { clusterLogDirsCommand } from './cluster-logdirs.ts'
import { clusterRebalanceCommand } from './cluster-rebalance.ts'

/** `cluster describe`: brokers, and how the partitions are. */
async function clusterDescribe(session: Session): Promise<number> {
  const { io, json } = session
  const cluster = await describeCluster(session.cluster)
  const { clusterId, brokers, topics, partitions, leaderless, underReplicated } = cluster
  const features = await describeFeatures(session.cluster, brokers)
  const levels = Object.fromEntries(features.map(({ feature, level }) => [feature, level]))
  if (json) {
    const list = brokers.map(({ brokerId, ...rest }) => ({ broker: brokerId, ...rest }))
    await io.out(
      `${JSON.stringify({ cluster: clusterId, topics, partitions, leaderless, underReplicated, features: levels, brokers: list })}\n`,
    )
    return EXIT_OK
  }
  const name = io.colourOut ? `\x1b[1m${clusterId ?? '-'}\x1b[22m` : (clusterId ?? '-')
  const rows = brokers.map(({ brokerId, host, port, rack, controller, fenced }) => [
    brokerId,
    host,
    port,
    rack ?? '-',
    [controller ? 'controller' : '', fenced ? 'fenced' : ''].filter((role) => role !== '').join(', '),
  ])
  const heading = [
    { title: 'BROKER', numeric: true },
    { title: 'HOST' },
    { title: 'PORT', numeric: true },
    { title: 'RACK' },
    { title: 'ROLE' },
  ]
  await io.out(
    `cluster ${name}\ntopics ${topics}, partitions ${partitions}, without a leader ${leaderless}, under-replicated ${underReplicated}\n${featuresText(features)}\n\n${renderTable(heading, rows, { columns: io.columns, colour: io.colourOut })}`,
  )
  return EXIT_OK
}

/** The levels in a line, and one for each that is not finalised everywhere. */
function featuresText(features: readonly FeatureDescription[]): string {
  if (features.length === 0) return ''
  const open = features.filter((one) => levelState(one) !== FINALISED)
  const levels = features.map(({ feature, level }) => `${feature} ${level}`).join(', ')
  return [levels, ...open.map((one) => `${one.feature}: ${levelState(one)}`), ''].join('\n')
}

/** The `cluster` group of commands. */
export function clusterCommands(program: Command, wiring: Wiring): void {
  const cluster = program.command('cluster').description('inspect, rebalance and upgrade the cluster')
  const describe = cluster
    .command('describe')
    .alias('info')
    .description('show the cluster ID, brokers, feature levels and partition counts')
    .action(() => wiring.client(describe, clusterDescribe))
  wiring.example(describe, 'millrace cluster describe')
  clusterFeaturesCommand(cluster, wiring)
  clusterHealthCommand(cluster, wiring)
  clusterLogDirsCommand(cluster, wiring)
  clusterRebalanceCommand(cluster, wiring)
}
