import { Option } from 'commander'
import { describeBrokers } from '../../kafka-client/admin/cluster-admin.ts'
import {
  describeFeatureState,
  describeFeatures,
  type FeatureDescription,
  finalizeFeatures,
} from '../../kafka-client/admin/feature-admin.ts'
import { CliError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { toSnakeCase } from '../common/io/json-output.ts'

/**
 * Implements `cluster features`: shows the active and supported feature levels, and with `--upgrade`
 * finalizes new levels.
 */
async function clusterFeatures(
  { io, json, output, cluster }: CliSession,
  { upgrade = false }: { readonly upgrade?: boolean },
): Promise<void> {
  const { brokers } = await describeBrokers(cluster)
  const before = await describeFeatures(cluster, brokers)
  const features = upgrade ? await finalizeFeatures(cluster, brokers) : before
  if (upgrade) output.info(describeUpgrade(before, features))
  for (const { brokerId } of brokers)
    if (features.some((feature) => feature.brokers.every(({ broker }) => broker !== brokerId)))
      io.log(`broker ${brokerId} did not respond, so the levels that it supports are unknown`)
  if (json) {
    for (const { feature: name, ...levels } of features) await output.json(toSnakeCase({ name, ...levels }))
    return
  }
  await io.out(
    output.formatTable(features, [
      { title: 'FEATURE', value: (entry) => entry.feature },
      { title: 'LEVEL', numeric: true, value: (entry) => entry.level },
      { title: 'STATE', value: describeFeatureState },
    ]),
  )
}

/**
 * Reports which levels `--upgrade` raised, so that an upgrade that changed nothing does not look successful.
 * @throws CliError if a broker with an older release holds a level back
 */
export function describeUpgrade(
  before: readonly FeatureDescription[],
  after: readonly FeatureDescription[],
): string {
  const previousLevels = new Map(before.map(({ feature, level }) => [feature, level]))
  const raised = after.filter(({ feature, level }) => level > (previousLevels.get(feature) ?? 0))
  const summary =
    raised.length === 0
      ? 'nothing was finalized: the brokers have no higher feature level in common'
      : `finalized ${raised.map(({ feature, level }) => `${feature} at level ${level}`).join(', ')}`
  // A level that all brokers support is finalized, even if they have yet to report it.
  const held = after.find(({ supportedLevel, brokers }) => brokers.some(({ max }) => max > supportedLevel))
  if (held === undefined) return summary
  throw new CliError(
    `${summary}; for ${held.feature}, ${describeFeatureState(held)}: upgrade all brokers, and run the command again`,
  )
}

/** Registers the `cluster features` command. */
export function addClusterFeaturesCommand(cluster: CliCommand): void {
  cluster
    .command('features')
    .description('show feature levels, or finalize them after a rolling upgrade')
    .option(
      '--upgrade',
      'finalize the highest feature levels that all brokers support; you cannot downgrade afterwards',
    )
    .addOption(
      new Option(
        '--hold',
        'keep the current levels, so that you can still roll back (the default)',
      ).conflicts('upgrade'),
    )
    .kafkaAction(clusterFeatures)
    .examples('millrace cluster features', 'millrace cluster features --upgrade')
}
