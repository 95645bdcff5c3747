/**
 * The report that each broker gives to `millrace cluster health`. It travels in DescribeConfigs, as the JSON
 * value of a read-only broker config that is returned only when it is requested by name.
 */

import { ambiguousZoneError } from '../../base/time-zone.ts'
import type { ResourceType } from '../security/access-control.ts'
import type { BackupStatus } from './backup-status.ts'
import type { OutboxJson } from './outbox-health.ts'

export const HEALTH_CONFIG = 'millrace.health'

/** The period for which a health report counts failed logins. */
export const FAILED_LOGIN_MINUTES = 15

/** Something that makes the cluster unhealthy. */
export interface HealthProblem {
  /** A stable name for scripts, such as `replica-behind`. */
  readonly kind: string
  readonly message: string
}

/** Something that needs an operator, but does not make the cluster unhealthy or stop a rolling restart. */
export interface HealthWarning extends HealthProblem {
  /** The advice for an operator, in full sentences. */
  readonly nextStep: string
}

/** The use of something that a setting limits. `setting` completes the sentence "Raise ...". */
export type Capacity = readonly [label: string, used: number, max: number, setting: string]

/** The part of a capacity from which `millrace cluster health` warns. */
export const CAPACITY_WARNING_USAGE = 0.8

/** A condition of a service's resources that needs an operator. All resources that have it share one warning. */
export interface ResourceCondition extends Omit<HealthWarning, 'message'> {
  /** The text before the list of names, such as "queues that are almost full". */
  readonly label: string
  /** The ACL resource type. A client sees the names of only those resources that it may describe. */
  readonly type: ResourceType
}

/** A queue, webhook or other resource that has a condition. */
export interface ResourceWarning {
  readonly condition: ResourceCondition
  readonly name: string
}

/** Returns the warning for a definition that an earlier release stored with a time zone such as BST, or null. */
export function ambiguousZoneWarning(
  type: ResourceType,
  name: string,
  zone: string | undefined,
): ResourceWarning | null {
  if (ambiguousZoneError(zone) === null) return null
  const label = `${type} definitions whose time zone is an ambiguous abbreviation`
  const nextStep =
    'They work as before. Set a time zone such as Europe/London: BST, for example, means Bangladesh.'
  return { condition: { kind: `${type}-zone-ambiguous`, type, label, nextStep }, name }
}

/** Returns whether the client that requested a health report may describe a resource. */
export type HealthVisibility = (type: ResourceType, name: string) => boolean

/** The cluster health problems that one broker has detected. */
export interface HealthReport {
  /**
   * Whether this health report is from the controller. Only that report covers replica counts and the
   * metadata quorum.
   */
  readonly isController: boolean
  readonly problems: readonly HealthProblem[]
  /** The warnings about this broker, and about the resources of the service partitions that it leads. */
  readonly brokerWarnings: readonly HealthWarning[]
  /** The warnings about the whole cluster. Only the controller has any. */
  readonly clusterWarnings: readonly HealthWarning[]
  /** The release of this broker's time zone data. The previous release of Millrace reports none. */
  readonly timeZoneData?: string
  /** The result of `mainBackup`. */
  readonly backup: BackupStatus | null
  /** The failed logins on all listeners of this broker in the last `FAILED_LOGIN_MINUTES`. */
  readonly failedLoginCount: number
  /**
   * The outboxes that the client may describe, and the number of others. Absent if the cluster has never had an outbox.
   * Null unless this broker leads the relay service and could read them. If not all fit into the report,
   * `omittedWarnedCount` is the number of omitted outboxes that have warnings.
   */
  readonly outboxes?:
    | {
        readonly visible: readonly OutboxJson[]
        readonly hiddenCount: number
        readonly omittedWarnedCount: number
      }
    | null
    | undefined
}
