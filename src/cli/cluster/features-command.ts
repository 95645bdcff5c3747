import { describeBrokers } from '../../sdk/kafka/cluster-admin.ts'
import { alterConfigs, describeConfigs } from '../../sdk/kafka/config-admin.ts'
import { describeFeatures, type FeatureDescription, upgradeFeatures } from '../../sdk/kafka/feature-admin.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'

/** The displayed state of a feature that is already at the highest level that any broker supports. */
export const FEATURE_FINALIZED = 'finalized'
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
  let features = await describeFeatures(cluster, brokers)
  const upgradable = features.filter(({ level, supportedLevel }) => supportedLevel > level)
  if (upgrade && upgradable.length > 0) {
    await upgradeFeatures(
      cluster,
      new Map(upgradable.map(({ feature, supportedLevel }) => [feature, supportedLevel])),
    )
    features = await describeFeatures(cluster, brokers)
  }
  if (json) {
    for (const feature of features) await output.json(featureToJson(feature))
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
  if (hold === undefined && automatic?.value === 'false')
    io.log(
      "automatic finalization is off: finalize new feature levels with 'millrace cluster features --upgrade', or turn it back on with --no-hold",
    )
}

/** Converts a feature's levels to `--json` output. */
export function featureToJson({ feature, level, supportedLevel, brokers }: FeatureDescription): object {
  return { feature, level, supportedLevel, brokers }
}

/**
 * Describes a feature's rolling upgrade state: finalized, ready to finalize, or blocked by brokers on an
 * older release.
 */
export function describeFeatureState({ level, supportedLevel, brokers }: FeatureDescription): string {
  const highest = Math.max(...brokers.map(({ max }) => max))
  if (highest <= level) return FEATURE_FINALIZED
  if (supportedLevel === highest)
    return `all brokers support level ${highest}; you can roll back to the previous release until it is finalized`
  const outdated = brokers.filter(({ max }) => max < highest).map(({ broker }) => broker)
  const subject =
    outdated.length === 1 ? `broker ${outdated[0]} runs` : `brokers ${outdated.join(' and ')} run`
  return `${subject} an older release that does not support level ${highest}`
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
