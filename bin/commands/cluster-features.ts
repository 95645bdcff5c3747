import type { Command } from 'commander'
import { brokersOf } from '../../src/client/cluster-admin.ts'
import { alterConfigs, describeConfigs } from '../../src/client/config-admin.ts'
import { describeFeatures, type FeatureDescription, upgradeFeatures } from '../../src/client/feature-admin.ts'
import { EXIT_OK } from '../exit-code.ts'
import type { Session } from '../session.ts'
import { renderTable } from '../table.ts'
import type { Wiring } from '../wiring.ts'

/** The state of a feature for which nothing is left to do. */
export const FINALISED = 'finalized'
const AUTOMATIC = 'features.auto.activation'

interface FeaturesOptions {
  readonly upgrade?: boolean
  /** Not said: as it is. */
  readonly hold?: boolean
}

/** `cluster features`: the levels of formats and protocols that are in force, and those that could be. */
async function clusterFeatures(
  session: Session,
  { upgrade = false, hold }: FeaturesOptions,
): Promise<number> {
  const { io, json, cluster } = session
  if (hold !== undefined) {
    await alterConfigs(cluster, { kind: 'broker', name: '' }, new Map([[AUTOMATIC, hold ? 'false' : null]]))
    if (!json)
      io.note(
        hold
          ? "automatic finalization is off: after a rolling upgrade, finalize new feature levels with 'millrace cluster features --upgrade'"
          : 'new feature levels will be finalized automatically one day after all brokers support them; you cannot downgrade afterwards',
      )
  }
  const { brokers } = await brokersOf(cluster)
  let features = await describeFeatures(cluster, brokers)
  const open = features.filter(({ level, reach }) => reach > level)
  if (upgrade && open.length > 0) {
    await upgradeFeatures(cluster, new Map(open.map(({ feature, reach }) => [feature, reach])))
    features = await describeFeatures(cluster, brokers)
  }
  if (json) {
    for (const feature of features) await io.out(`${JSON.stringify(jsonFeature(feature))}\n`)
    return EXIT_OK
  }
  const rows = features.map((one) => [one.feature, one.level, levelState(one)])
  const heading = [{ title: 'FEATURE' }, { title: 'LEVEL', numeric: true }, { title: 'STATE' }]
  await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  const [automatic] = await describeConfigs(cluster, { kind: 'broker', name: '' }, [AUTOMATIC])
  if (hold === undefined && automatic?.value === 'false')
    io.note(
      "automatic finalization is off: finalize new feature levels with 'millrace cluster features --upgrade', or turn it back on with --no-hold",
    )
  return EXIT_OK
}

/** A feature as `--json` prints it. */
export function jsonFeature({ feature, level, reach, brokers }: FeatureDescription): object {
  return { feature, level, supportedLevel: reach, brokers }
}

/** How a feature stands, and what there is to do: `finalized`, or why there is a higher level somewhere. */
export function levelState({ level, reach, brokers }: FeatureDescription): string {
  const highest = Math.max(...brokers.map(({ max }) => max))
  if (highest <= level) return FINALISED
  if (reach === highest)
    return `all brokers support level ${highest}; you can roll back to the previous release until it is finalized`
  const behind = brokers.filter(({ max }) => max < highest).map(({ broker }) => broker)
  const who = behind.length === 1 ? `broker ${behind[0]} runs` : `brokers ${behind.join(' and ')} run`
  return `${who} an older release that does not support level ${highest}`
}

/** The `cluster features` command. */
export function clusterFeaturesCommand(cluster: Command, wiring: Wiring): void {
  const features = cluster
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
    .action((options: FeaturesOptions) =>
      wiring.client(features, (session) => clusterFeatures(session, options)),
    )
  wiring.example(features, 'millrace cluster features', 'millrace cluster features --upgrade')
}
