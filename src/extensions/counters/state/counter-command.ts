import type { Int64 } from '../../../base/int64.ts'
import type { PageRequest } from '../../../base/page-collector.ts'
import type { Uuid } from '../../../base/uuid.ts'
import type { RoutePort } from '../../../state-machine/service/define-service.ts'
import type { SourceTopic } from '../../../state-machine/service/input/source-topics.ts'
import type { CounterChange, CounterChangeResult } from './counter-change-batch.ts'
import type { CounterEntry } from './counter-event.ts'
import type { ExportCommand, ExportReply } from './multi-cluster/export-changes.ts'
import type { NamespaceSummary } from './namespace-pagination.ts'
import type {
  ExpireIdleCommand,
  SettingsCommand,
  SettingsReply,
  SettingsSnapshotCommand,
  SettingsSnapshotReply,
} from './settings/settings-command.ts'
import type { SketchKind } from './sketches/sketch-kind.ts'
import type { DistinctWindow } from './windows/distinct-window-store.ts'
import type { BucketSum, WindowTotal } from './windows/window-sums.ts'

/** A command for the counter state machine. */
export type CounterCommand =
  | { readonly kind: 'change'; readonly namespace: string; readonly changes: readonly CounterChange[] }
  /**
   * Waits one second, then returns the counter's value. The timer command carries the original request ID in
   * `replyTo`.
   */
  | { readonly kind: 'watch'; readonly namespace: string; readonly name: string; readonly replyTo?: number }
  /** Lists a page of the counters in a namespace. */
  | { readonly kind: 'page'; readonly namespace: string; readonly page: PageRequest }
  /** Lists a page of counter namespaces. */
  | { readonly kind: 'namespaces'; readonly page: PageRequest }
  /** Starts tracking time-window sums for a counter. */
  | { readonly kind: 'track-windows'; readonly namespace: string; readonly name: string }
  /**
   * Waits until the source topic has been counted up to `endOffsets`. `replyTo` and `deadlineMs` are set once
   * the wait has started.
   */
  | {
      readonly kind: 'catch-up'
      readonly topicId: Uuid
      readonly endOffsets: readonly number[]
      readonly replyTo?: number
      readonly deadlineMs?: number
    }
  /** Processes the counter operations that were queued during this event loop iteration. */
  | { readonly kind: 'flush' }
  | ExportCommand
  | SettingsCommand
  | SettingsSnapshotCommand
  | ExpireIdleCommand

/** A read-only query for one counter. */
export interface CounterQuery {
  readonly namespace: string
  readonly name: string
  /** The topic whose records feed this counter namespace, or null if there is none. */
  readonly source: SourceTopic | null
  /** The duration in seconds of the time window to sum, or null for no window. */
  readonly windowS: number | null
  /** The duration in seconds for which to return the time buckets. */
  readonly historyS?: number | null
  /** The kind of sketch to return with the value. */
  readonly sketch?: SketchKind
  /** The earliest allowed start of a distinct-count window, in Unix seconds. */
  readonly sinceS?: number
}

/** The result of a counter query: the value, and any requested time window or sketch. */
export interface CounterValue {
  /** The counter's value, or null if the counter does not exist. */
  readonly value: Int64 | null
  /**
   * The next offset to count in each partition of the source topic, or null if no topic feeds the counter.
   */
  readonly offsets: readonly number[] | null
  /**
   * The sum over the requested time window, or null if none was requested or windows are not tracked for the
   * counter.
   */
  readonly window: WindowTotal | null
  /** The requested time buckets, if windows are tracked for the counter. */
  readonly history?: readonly BucketSum[]
  /** The requested sketch, serialized. */
  readonly encoded?: Buffer
  /**
   * The distinct elements in the time window. Set if the query requested both a window and the `uniques`
   * sketch.
   */
  readonly distinctWindow?: DistinctWindow
}

export type CounterReply =
  /** Reply to `change`: one result per operation, in request order. */
  | { readonly changed: readonly CounterChangeResult[] }
  /** Reply to a `CounterQuery` or a `watch` command. */
  | CounterValue
  /**
   * Reply to `track-windows`. False if the counter does not exist, or if the memory limit described in
   * `limit` was reached.
   */
  | { readonly hasWindows: boolean; readonly limit?: string }
  /**
   * Reply to `catch-up`, which waits until a counter's source topic has been counted up to given offsets.
   * True if the wait timed out.
   */
  | { readonly isBehind: boolean }
  /** Reply to the `page` command: the names and values of one page of a namespace's counters. */
  | { readonly counts: readonly CounterEntry[] }
  /** Reply to the `namespaces` command. */
  | { readonly namespaces: readonly NamespaceSummary[] }
  | ExportReply
  /** Reply to the commands for namespace settings. */
  | { readonly settings: SettingsReply | SettingsSnapshotReply }

/** The variant of `CounterReply` that has the field `Member`. */
export type ReplyWith<Member extends string> = Extract<CounterReply, Record<Member, unknown>>

export type CounterPort = RoutePort<CounterCommand, CounterReply, CounterQuery>
