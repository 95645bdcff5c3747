import { describeBrokers } from '../../kafka-client/admin/cluster-admin.ts'
import { alterConfigs, describeConfigs } from '../../kafka-client/admin/config-admin.ts'
import {
  describeFeatureState,
  describeFeatures,
  type FeatureDescription,
  finalizeFeatures,
} from '../../kafka-client/admin/feature-admin.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { toSnakeCase } from '../common/io/json-output.ts'

const AUTO_ACTIVATION_CONFIG = 'features.auto.activation'

interface FeaturesOptions {
  readonly upgrade?: boolean
  /**
   * True disables automatic finalization of feature levels, false enables it, and undefined leaves it
   * unchanged.
   */
  readonly hold?: boolean
}

/**
 * Implements `cluster features`: shows the active and supported feature levels, and with `--upgrade`
 * finalizes new levels.
 */
async function clusterFeatures(
  { io, json, output, cluster }: CliSession,
  { upgrade = false, hold }: FeaturesOptions,
): Promise<void> {
  if (hold !== undefined) {
    await alterConfigs(
      cluster,
      { kind: 'broker', name: '' },
      new Map([[AUTO_ACTIVATION_CONFIG, hold ? 'false' : null]]),
    )
    output.info(
      hold
        ? "automatic finalization is off: after a rolling upgrade, finalize new feature levels with 'millrace cluster features --upgrade'"
        : 'new feature levels will be finalized automatically one day after all brokers support them; you cannot downgrade afterwards',
    )
  }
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
  const [automatic] = await describeConfigs(cluster, { kind: 'broker', name: '' }, [AUTO_ACTIVATION_CONFIG])
  if (hold === undefined && !upgrade && automatic?.value === 'false')
    io.log(
      "automatic finalization is off: finalize new feature levels with 'millrace cluster features --upgrade', or turn it back on with --no-hold",
    )
}

/** Reports which levels `--upgrade` raised, so that an upgrade that changed nothing does not look successful. */
export function describeUpgrade(
  before: readonly FeatureDescription[],
  after: readonly FeatureDescription[],
): string {
  const previousLevels = new Map(before.map(({ feature, level }) => [feature, level]))
  const raised = after.filter(({ feature, level }) => level > (previousLevels.get(feature) ?? 0))
  return raised.length === 0
    ? 'nothing was finalized: the brokers have no higher feature level in common'
    : `finalized ${raised.map(({ feature, level }) => `${feature} at level ${level}`).join(', ')}`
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
    .option(
      '--hold',
      'do not finalize new feature levels automatically, so that you can still roll back an upgrade',
    )
    .option(
      '--no-hold',
      'finalize feature levels automatically one day after all brokers support them (the default)',
    )
    .kafkaAction(clusterFeatures)
    .examples('millrace cluster features', 'millrace cluster features --upgrade')
}
