import type { Page } from '../../base/first-names.ts'
import type { Int64 } from '../../base/int64.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { SourceTopic } from '../../machine/system/source-topics.ts'
import type { TopicPositions } from '../../machine/system/system-machine.ts'
import type { Change, Changed } from './changes.ts'
import type { Count } from './counter-event.ts'
import type { Account } from './history/history.ts'
import type { ListedNamespace } from './namespaces/namespace-page.ts'
import type { PageScan } from './page-scan.ts'
import type { Parts } from './parts/parts.ts'
import type { RecentElements } from './recent/recents.ts'
import type {
  ExpireCommand,
  SettingsCommand,
  SettingsReply,
  SnapshotCommand,
  SnapshotReply,
} from './settings/settings-command.ts'
import type { SketchKind } from './sketches/sketch-kind.ts'
import type { TimeSum } from './time-sums.ts'

/** A command to the machine that owns a counter. */
export type CounterCommand =
  | { readonly kind: 'change'; readonly namespace: string; readonly changes: readonly Change[] }
  /** The value of a counter as it is in a second. `asked`: the ticket to answer, when it is over. */
  | { readonly kind: 'watch'; readonly namespace: string; readonly name: string; readonly asked?: number }
  /** The first counters of a namespace. `begun`: once that takes more than one turn, with the ticket to answer. */
  | {
      readonly kind: 'page'
      readonly namespace: string
      readonly page: Page
      readonly begun?: { readonly scan: PageScan; readonly asked: number }
    }
  /** Tells the first namespaces. */
  | { readonly kind: 'namespaces'; readonly page: Page }
  /** Has sums kept by time for a counter from now on. */
  | { readonly kind: 'time'; readonly namespace: string; readonly name: string }
  /** Waits until all before these ends has been taken of a topic. `asked` and `untilMs`: since it does. */
  | {
      readonly kind: 'catch-up'
      readonly topicId: Uuid
      readonly ends: readonly number[]
      readonly asked?: number
      readonly untilMs?: number
    }
  /** Has the changes decided that have come in this turn. */
  | { readonly kind: 'settle' }
  /** Tells what can be counted again of some counters. */
  | { readonly kind: 'account'; readonly namespace: string; readonly names: readonly string[] }
  /** Tells the parts of a counter. The first time its own one begins. */
  | { readonly kind: 'parts'; readonly namespace: string; readonly name: string }
  | SettingsCommand
  | SnapshotCommand
  | ExpireCommand

/** A question about one counter. */
export interface CounterQuery {
  readonly namespace: string
  readonly name: string
  /** The topic that is counted in this namespace; null: none is. */
  readonly source: SourceTopic | null
  /** The length of the window whose sum is asked for too; null: none is. */
  readonly lengthS: number | null
  /** The sketch that is asked for too. */
  readonly sketch?: SketchKind
  /** The earliest time at which a window of different elements may begin, whole seconds since 1970. */
  readonly sinceS?: number
}

/** The value of a counter. */
export interface CounterValue {
  /** null: there is no such counter. */
  readonly value: Int64 | null
  /** The offset before which all of each partition of its topic is counted; null: there is no such topic. */
  readonly offsets: readonly number[] | null
  /** null: nobody has asked for one, or there are no sums by time. */
  readonly window: TimeSum | null
  /** The sketch that was asked for, packed. */
  readonly packed?: Buffer
  /** The elements of the window, where different ones were asked for. */
  readonly recent?: RecentElements
}

export type CounterReply =
  /** To `change`, in the order of the changes. */
  | { readonly changed: readonly Changed[] }
  /** To `value` and `watch`. */
  | CounterValue
  /** To `time`; false: there is no such counter, or the memory limit in `limit` was reached. */
  | { readonly isTimed: boolean; readonly limit?: string }
  /** To `catch-up`; true: it has taken too long. */
  | { readonly isBehind: boolean }
  /** To `page`. */
  | { readonly counts: readonly Count[] }
  /** To `namespaces`. */
  | { readonly namespaces: readonly ListedNamespace[] }
  /** To `account`: of those counters that there are. */
  | { readonly accounts: readonly Account[]; readonly until: TopicPositions | null }
  /** To `parts`; null: there is no such counter, or the memory limit in `limit` was reached. */
  | { readonly parts: Parts | null; readonly limit?: string }
  /** To commands about settings. */
  | { readonly settings: SettingsReply | SnapshotReply }
