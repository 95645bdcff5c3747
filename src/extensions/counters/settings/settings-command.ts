import type { Owner } from '../../../base/owner.ts'
import type { VersionCondition } from '../../../base/version-condition.ts'
import type { Count } from '../counter-event.ts'
import type { HeldSettings, Settings } from './settings.ts'

/** A command about the settings of a namespace. `given` null: it is to have none. */
export type SettingsCommand =
  /** Changes them. One machine decides that, and numbers the change. */
  | {
      readonly kind: 'configure'
      readonly namespace: string
      readonly given: Settings | null
      readonly owner?: Owner | undefined
      readonly condition?: VersionCondition
    }
  /** Has the other machines keep them too, unless they know newer ones. */
  | {
      readonly kind: 'adopt'
      readonly namespace: string
      readonly given: Settings | null
      readonly owner?: Owner | undefined
      readonly revision: number
      /** Set if the change comes from a current snapshot, and so cannot be a late one. */
      readonly isCurrent?: true
    }
  | { readonly kind: 'settings'; readonly namespace: string }

/** All settings of the machine that decides them, as of its change `revision`. */
export interface SettingsSnapshot {
  readonly revision: number
  readonly namespaces: readonly {
    readonly namespace: string
    readonly given: Settings
    readonly revision: number
    readonly owner?: Owner | undefined
  }[]
}

/** The commands of `SettingsReconciler`. */
export type SnapshotCommand =
  | { readonly kind: 'snapshot-settings' }
  | { readonly kind: 'adopt-snapshot'; readonly snapshot: SettingsSnapshot }

export type SnapshotReply =
  | { readonly snapshot: SettingsSnapshot }
  /** False if the machine differs from the snapshot in more namespaces than one command changes. */
  | { readonly isAdopted: boolean }

/** The reply to a command about settings. */
export type SettingsReply =
  /** They are not of the version that the command names. */
  | { readonly changed: string }
  /** The text names the memory limit that was reached. */
  | { readonly tooMany: string }
  /** The settings as they were, and the number of the change. */
  | { readonly before: HeldSettings | null; readonly revision: number; readonly denial?: string }

/** Deletes what is older than the ttl of a namespace. */
export interface ExpireCommand {
  readonly kind: 'expire'
  readonly namespace: string
  /** Once that takes more than one turn: those that are still to be looked at. */
  readonly names?: Iterator<Count, void>
}
