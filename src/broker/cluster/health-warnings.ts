/** The checks of `millrace cluster health` that only warn (ADR 138). An operator can remove the cause of each. */

import { scanInBackground } from '../../base/background-scan.ts'
import { groupBy } from '../../base/collections.ts'
import type { Environment } from '../../base/environment.ts'
import { printablePeerMessage } from '../../base/peer-schemas.ts'
import { type BackupStatus, isBackupOld } from '../../model/broker/backup-status.ts'
import {
  CAPACITY_WARNING_USAGE,
  type Capacity,
  type HealthVisibility,
  type HealthWarning,
  type ResourceCondition,
  type ResourceWarning,
} from '../../model/broker/health-report.ts'
import { countHosts } from '../../model/broker/host.ts'
import type { BrokerImage } from '../metadata/broker-image.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { insecureListeners, remoteListeners } from '../options/insecure-listeners.ts'
import { type DynamicBrokerConfigs, resolveBrokerOption } from '../options/resolved-option.ts'
import type { ConfigComparison, ConfigDifference } from './config-comparison.ts'

/** The maximum number of items listed in one health message. */
const LISTED_MAX = 5
const DIFFERENCES_MAX = 20
/** The alert MillraceCertificateExpiring has the same threshold. */
const CERTIFICATE_DAYS_MIN = 14
const UNSCRAPED_MINUTES_MAX = 10

/** The input of the checks of one broker. */
export interface BrokerFacts {
  readonly options: BrokerOptions
  readonly dynamicConfigs: DynamicBrokerConfigs
  /** The time until the certificate of each TLS listener expires. */
  readonly certificates: readonly { readonly listener: string; readonly remainingMs: number }[]
  /** The time since the last scrape of the metrics, or since the start if there was none. Null without HTTP. */
  readonly unscrapedMs: number | null
}

/** The input of the checks of the whole cluster. */
export interface ClusterFacts {
  /** The controller's options. */
  readonly options: BrokerOptions
  readonly backup: BackupStatus | null
  readonly brokers: readonly Pick<BrokerImage, 'id' | 'hostId' | 'peerAddress'>[]
  /** The topics that will stay below three replicas, or below the number of hosts if that is lower. */
  readonly thinTopics: readonly string[]
}

interface Check<Facts> {
  readonly kind: string
  /** Returns the message, or a falsy value if the check passes. */
  find(facts: Facts): string | false | null
  readonly nextStep: string
}

const BROKER_CHECKS: readonly Check<BrokerFacts>[] = [
  {
    kind: 'listener-unauthenticated',
    find: ({ options }) =>
      listing('listeners that accept remote connections without authentication', insecureListeners(options)),
    nextStep: "Run 'millrace security init', and start the broker without --insecure.",
  },
  {
    kind: 'listener-unencrypted',
    find: ({ options }) =>
      listing('listeners that accept credentials without TLS', unencryptedListeners(options)),
    nextStep:
      'Give them a protocol with SSL in listener.security.protocol.map. For PORTAL, an https:// webhook.portal.url is enough.',
  },
  {
    kind: 'acls-off',
    find: ({ options }) =>
      (options.get('authorizer.class.name') === '' || options.get('allow.everyone.if.no.acl.found')) &&
      'clients need no ACL for access',
    nextStep:
      'Grant each user its permissions. Then set authorizer.class.name, and remove allow.everyone.if.no.acl.found.',
  },
  {
    kind: 'certificate-expiring',
    find: ({ certificates }) =>
      listing(
        `listeners whose certificate has less than ${CERTIFICATE_DAYS_MIN} days left`,
        certificates
          .filter(({ remainingMs }) => remainingMs < CERTIFICATE_DAYS_MIN * 86_400_000)
          .map(({ listener }) => listener),
      ),
    nextStep: 'Replace the certificate files. The broker reloads them without a restart.',
  },
  {
    kind: 'auto-create-topics',
    find: ({ options }) =>
      options.configuredText('auto.create.topics.enable') === null &&
      'a client that misspells a topic name creates that topic',
    nextStep: 'Set auto.create.topics.enable=false, or set it to true if you want this.',
  },
  {
    // On one topic, this value is a decision about that topic's records.
    kind: 'durability-cached',
    find: ({ options, dynamicConfigs }) =>
      resolveBrokerOption('durability', options, dynamicConfigs).value === 'cached' &&
      'topics default to durability=cached, and so acknowledge writes before fsync',
    nextStep: 'Remove the broker config, and set it only on topics that can lose recent records.',
  },
  {
    kind: 'metrics-unscraped',
    find: ({ unscrapedMs }) =>
      (unscrapedMs === null || unscrapedMs > UNSCRAPED_MINUTES_MAX * 60_000) &&
      `the metrics were not scraped in the last ${UNSCRAPED_MINUTES_MAX} minutes`,
    nextStep: 'Have Prometheus scrape /metrics on the HTTP listener, and load the alerts.',
  },
]

const CLUSTER_CHECKS: readonly Check<ClusterFacts>[] = [
  {
    kind: 'backup-missing',
    find: ({ backup }) => backup === null && 'the cluster has no backup',
    nextStep: "Run 'millrace backup schedule' as a service. If it has run for a minute, check its log.",
  },
  {
    kind: 'backup-old',
    find: ({ backup }) =>
      backup !== null && isBackupOld(backup) && `a complete backup to ${backup.repository} is overdue`,
    nextStep: "Start 'millrace backup schedule', or check its log.",
  },
  {
    kind: 'backup-partial',
    find: ({ backup }) =>
      backup !== null &&
      backup.behindCount > 0 &&
      `partitions that are out of date in the last backup: ${backup.behindCount}`,
    nextStep: "Bring them online. 'millrace backup list' names them.",
  },
  {
    kind: 'backup-unencrypted',
    find: ({ backup }) =>
      backup?.isEncrypted === false && `the backups in ${backup.repository} are not encrypted`,
    nextStep: 'Back up to a new repository with --key-file, and keep a copy of the key elsewhere.',
  },
  {
    kind: 'replication-low',
    find: ({ thinTopics }) =>
      listing('topics with fewer than 3 replicas, although there are hosts for more', thinTopics),
    nextStep: "To raise the replication factor, list more brokers in 'millrace partition move --to'.",
  },
  {
    kind: 'two-hosts',
    find: ({ brokers }) =>
      countHosts(brokers) === 2 && 'the cluster has 2 hosts, so it has no majority if one fails',
    nextStep: 'Add a third host.',
  },
  {
    kind: 'brokers-share-machine',
    find: ({ brokers }) =>
      listing(
        'brokers that count as separate hosts, but have the same peer host name',
        [...groupBy(brokers, ({ id, peerAddress }) => peerAddress?.host ?? id).values()]
          .filter((group) => countHosts(group) > 1)
          .flatMap((group) => group.map(({ id }) => id)),
      ),
    nextStep: 'Move them to separate machines, or give them the same broker.host.id.',
  },
]

/** Checks one broker against the production checklist. A broker that only its own machine can reach passes. */
export function brokerWarnings(facts: BrokerFacts): HealthWarning[] {
  return remoteListeners(facts.options).length > 0 ? runChecks(BROKER_CHECKS, facts) : []
}

/**
 * Checks the cluster against the production checklist. A cluster that only its own machine can reach is for
 * development, unless it has a backup schedule.
 */
export function clusterWarnings(facts: ClusterFacts): HealthWarning[] {
  const isProduction = remoteListeners(facts.options).length > 0 || facts.backup?.intervalMs != null
  return isProduction ? runChecks(CLUSTER_CHECKS, facts) : []
}

function runChecks<Facts>(checks: readonly Check<Facts>[], facts: Facts): HealthWarning[] {
  return checks.flatMap(({ kind, find, nextStep }) => {
    const message = find(facts)
    return message ? [{ kind, message, nextStep }] : []
  })
}

/** Brokers prove `peer.secret` without sending it. The portal can be behind a proxy that terminates TLS. */
function unencryptedListeners(options: BrokerOptions): string[] {
  return remoteListeners(options).filter((name) =>
    name === 'PORTAL'
      ? !options.protocolOf(name).endsWith('SSL') && !options.portalUrl()?.startsWith('https:')
      : name !== 'PEER' && options.protocolOf(name) === 'SASL_PLAINTEXT',
  )
}

/** Describes the configs in which brokers differ, by name and broker ID. */
export function configWarnings({ differences, uncheckedIds }: ConfigComparison): HealthWarning[] {
  const further = differences.slice(DIFFERENCES_MAX).map(({ name }) => name)
  const messages = [
    ...differences.slice(0, DIFFERENCES_MAX).map(describeDifference),
    listing('further configs that differ', further),
  ]
  const nextStep =
    'Give all brokers the same value in their config files and restart them in turn, or remove the per-broker override.'
  const warnings = messages.flatMap((text) =>
    text ? { kind: 'config-differs', message: printablePeerMessage(text), nextStep } : [],
  )
  const message = listing('brokers whose configs could not be compared', uncheckedIds)
  if (message === null) return warnings
  return [
    ...warnings,
    { kind: 'config-unchecked', message, nextStep: 'Check that they respond on their peer port.' },
  ]
}

function describeDifference({ name, groups }: ConfigDifference): string {
  const firstSet = groups.find(({ isDefault }) => !isDefault)
  const parts = groups.map((group) => {
    const value = group.isDefault ? 'the default' : group === firstSet ? 'one value' : 'another value'
    return `${value} on ${group.brokerIds.length === 1 ? 'broker' : 'brokers'} ${formatItems(group.brokerIds)}`
  })
  return `the brokers differ in ${name}: ${parts.join('; ')}`
}

/** Returns the capacities that are almost used up. Of those with the same label, it returns the first. */
export function almostFull(capacities: Iterable<Capacity>): Capacity[] {
  const found = new Map<string, Capacity>()
  for (const capacity of capacities) {
    const [label, used, max] = capacity
    if (used > 0 && used >= max * CAPACITY_WARNING_USAGE && !found.has(label)) found.set(label, capacity)
  }
  return [...found.values()]
}

/** Returns a warning for each capacity that is almost used up. */
export function capacityWarnings(capacities: Iterable<Capacity>): HealthWarning[] {
  return almostFull(capacities).map(([label, used, max, setting]) => ({
    kind: 'capacity-almost-full',
    message: `${label}: ${Math.floor((100 * used) / max)}% of the limit is in use`,
    nextStep: `Raise ${setting}.`,
  }))
}

/** Returns one warning for each condition of the services' resources. It counts the resources that the client cannot see. */
export async function resourceWarnings(
  environment: Environment,
  found: Iterable<ResourceWarning | null>,
  isVisible: HealthVisibility,
): Promise<HealthWarning[]> {
  const groups = new Map<string, { condition: ResourceCondition; names: string[]; count: number }>()
  await scanInBackground(environment, found, (warning) => {
    if (warning === null) return
    const { condition, name } = warning
    const group = groups.get(condition.kind) ?? { condition, names: [], count: 0 }
    groups.set(condition.kind, group)
    group.count++
    if (group.names.length < LISTED_MAX && isVisible(condition.type, name)) group.names.push(name)
  })
  return Array.from(groups.values(), ({ condition: { kind, label, nextStep }, names, count }) => {
    const list = names.length > 0 ? formatItems(names, count) : `${count} that you may not describe`
    return { kind, message: `${label}: ${list}`, nextStep }
  })
}

/** Returns a message that lists the first few items after `label`, or null if there are none. */
export function listing(label: string, items: readonly (string | number)[]): string | null {
  return items.length === 0 ? null : `${label}: ${formatItems(items)}`
}

function formatItems(items: readonly (string | number)[], count = items.length): string {
  const listed = items.slice(0, LISTED_MAX)
  return listed.join(', ') + (count > listed.length ? `, and ${count - listed.length} more` : '')
}
