import { addTo, getOrCreate, isSameList, partitionPoint, sumBy } from '../../../../base/collections.ts'
import type { Steps } from '../../../../base/time-slice.ts'
import { compilePattern } from '../../../../base/untrusted-pattern.ts'
import { type ApiError, apiError } from '../../../../protocol/error-codes.ts'
import { isHiddenFromPatterns } from '../../../options/service-topic-configs.ts'
import { WorkMeter } from '../assignors/assignor.ts'
import type { GroupDecisionBuilder } from '../group-decision-builder.ts'
import type { TopicVisibility } from '../group-types.ts'
import { checkMemory } from '../heartbeat/heartbeat.ts'
import { checkTopicNames, hasTopicName, type SubscribingGroup } from '../heartbeat/subscribing-group.ts'
import { CONSUMER_RECORDS, type ConsumerMember, type ConsumerMetadata } from './consumer-records.ts'

const TIMER = 'patterns'
const PATTERNS_MAX = 1000
/** The minimum time since the last resolution, for each reason to start another. */
const INTERVALS_MS = { newSubscriber: 1000, changedTopics: 10_000, changedAcls: 60_000 }
const SUBSCRIBER_BYTES = 512
const POINTER_BYTES = 8

/** Sorted topic names. */
type Topics = readonly string[]
const NO_TOPICS: Topics = []

/** A member with a pattern that has sent a heartbeat to this coordinator. */
interface Subscriber {
  readonly pattern: string
  canDescribe: TopicVisibility
  /** The matching topics that the member may describe. */
  topics: Topics
  /** Whether the member has since been denied one of `topics`. */
  wasDenied: boolean
  chargedBytes: number
}

/**
 * The regex subscriptions of one consumer group (KIP-848). Heartbeats start resolutions, which run in timer
 * steps. A pattern's record lists the matching topics that at least one subscriber may describe, and each member
 * gets only those that it may describe itself. Permissions are not stored: after a failover, a member counts as
 * subscribed to the whole list until its next heartbeat.
 */
export class PatternSubscriptions {
  /** The persisted topics of each resolved pattern. */
  readonly resolved = new Map<string, Topics>()
  readonly #group: SubscribingGroup<ConsumerMetadata>
  readonly #memberCounts = new Map<string, number>()
  readonly #subscribers = new Map<string, Subscriber>()
  /** The limit that the last resolution of a pattern exceeded. */
  readonly #errors = new Map<string, ApiError>()
  #hasNewSubscriber = false
  #catalogVersion = -1
  /** The monotonic time at which the last resolution ended, or Infinity while one is running. */
  #endedMs = Number.NEGATIVE_INFINITY
  /** The decision of the step that is running. */
  #decision: GroupDecisionBuilder | null = null

  constructor(group: SubscribingGroup<ConsumerMetadata>) {
    this.#group = group
  }

  count(pattern: string | null, change: 1 | -1): void {
    if (pattern) addTo(this.#memberCounts, pattern, change)
  }

  isUnresolved(pattern: string | null): boolean {
    return Boolean(pattern) && !this.resolved.has(pattern!)
  }

  /** Returns the topics that a member subscribes to through its pattern. */
  topicsOf({ id, metadata }: ConsumerMember): Topics {
    return (
      this.#subscribers.get(id)?.topics ?? this.resolved.get(metadata.subscribedTopicRegex ?? '') ?? NO_TOPICS
    )
  }

  /** Returns the limit that a pattern exceeds, or null. Existing members keep the last result that fitted. */
  check(pattern: string | null, isJoin: boolean, decision: GroupDecisionBuilder): ApiError | null {
    if (!pattern) return null
    if (!this.#memberCounts.has(pattern) && this.#memberCounts.size >= PATTERNS_MAX)
      return apiError('GROUP_MAX_SIZE_REACHED', `A group can subscribe to at most ${PATTERNS_MAX} patterns.`)
    this.#resolveIfDue(decision)
    return isJoin || this.isUnresolved(pattern) ? (this.#errors.get(pattern) ?? null) : null
  }

  /** Checks the current ACLs for a topic that a member has only through its pattern. Remembers a denial. */
  authorize({ id, metadata }: ConsumerMember, topic: string | undefined): boolean {
    const subscriber = this.#subscribers.get(id)
    if (topic === undefined || subscriber?.canDescribe?.(topic) !== false) return true
    if (hasTopicName(metadata.subscribedTopicNames, topic)) return true
    subscriber.wasDenied = true
    return false
  }

  /** Takes a member's pattern and permissions from its heartbeat. Returns true if it has lost a permission. */
  track(member: ConsumerMember, canDescribe: TopicVisibility, decision: GroupDecisionBuilder): boolean {
    const pattern = member.metadata.subscribedTopicRegex
    const known = this.#subscribers.get(member.id)
    if (known?.pattern === pattern) {
      known.canDescribe = canDescribe
      if (canDescribe !== undefined)
        for (const topicId of member.current.assigned.keys())
          this.authorize(member, decision.catalog.byId.get(topicId)?.name)
      if (!known.wasDenied) return false
    }
    this.forget(member.id)
    if (!pattern) return false
    const all = this.topicsOf(member)
    const subscriber = { pattern, canDescribe, topics: all, wasDenied: false, chargedBytes: 0 }
    this.#subscribers.set(member.id, subscriber)
    this.#setTopics(subscriber, canDescribe === undefined ? all : all.filter(canDescribe))
    this.#hasNewSubscriber ||= canDescribe !== undefined || this.isUnresolved(pattern)
    this.#resolveIfDue(decision)
    return known?.wasDenied === true
  }

  forget(memberId: string): void {
    this.#group.memory.add(-(this.#subscribers.get(memberId)?.chargedBytes ?? 0))
    this.#subscribers.delete(memberId)
  }

  /** Deletes the records of patterns that no member uses. */
  prune(decision: GroupDecisionBuilder): void {
    for (const pattern of this.#errors.keys())
      if (!this.#memberCounts.has(pattern)) this.#errors.delete(pattern)
    for (const pattern of this.resolved.keys())
      if (!this.#memberCounts.has(pattern))
        this.#group.write(CONSUMER_RECORDS.pattern, pattern, null, decision)
  }

  cancel(decision: GroupDecisionBuilder): void {
    decision.clearTimer(`${TIMER}/${this.#group.id}`)
  }

  /** `topics` is a subset of the pattern's resolved list, and shares that list if it is complete. */
  #setTopics(subscriber: Subscriber, topics: Topics): void {
    const all = this.resolved.get(subscriber.pattern) ?? NO_TOPICS
    const bytes = subscriberBytes(topics, all)
    this.#group.memory.add(bytes - subscriber.chargedBytes)
    subscriber.chargedBytes = bytes
    subscriber.topics = topics.length === all.length ? all : topics
  }

  #resolveIfDue(decision: GroupDecisionBuilder): void {
    if (this.#subscribers.size === 0 || decision.mayHaveStaleCatalog) return
    const isOutdated = decision.catalog.version !== this.#catalogVersion || this.#errors.size > 0
    const reason = this.#hasNewSubscriber ? 'newSubscriber' : isOutdated ? 'changedTopics' : 'changedAcls'
    if (decision.context.monotonicMs - this.#endedMs < INTERVALS_MS[reason]) return
    this.#endedMs = Number.POSITIVE_INFINITY
    this.#scheduleStep(this.#resolveAll(), decision)
  }

  #scheduleStep(steps: Steps<void>, decision: GroupDecisionBuilder): void {
    decision.schedule(TIMER, this.#group.id, 0, (next) => {
      this.#decision = next
      if (steps.next().done) this.#endedMs = next.context.monotonicMs
      else this.#scheduleStep(steps, next)
      this.#decision = null
    })
  }

  *#resolveAll(): Steps<void> {
    this.#hasNewSubscriber = false
    this.#catalogVersion = this.#decision!.catalog.version
    for (const pattern of [...this.#memberCounts.keys()]) {
      const matches = yield* this.#match(pattern)
      const error = 'errorCode' in matches ? matches : yield* this.#authorizeAndStore(pattern, matches)
      if (error !== null && this.#memberCounts.has(pattern)) this.#errors.set(pattern, error)
      else this.#errors.delete(pattern)
      yield
    }
  }

  *#match(pattern: string): Steps<Topics | ApiError> {
    const compiled = compilePattern(pattern)
    if (typeof compiled === 'string') return invalidPattern(compiled)
    const { byName } = this.#decision!.catalog
    const bytes = compiled.bytes + byName.size * POINTER_BYTES
    const error = checkMemory(this.#group, bytes)
    if (error !== null) return error
    this.#group.memory.add(bytes)
    yield
    const work = new WorkMeter()
    const matches: string[] = []
    const checks = this.#distinctChecks(pattern)
    for (const { name, configs } of byName.values()) {
      // The duration of a match would let a client guess a hidden name, one character at a time.
      const index = checks.findIndex((canDescribe) => canDescribe?.(name) !== false)
      if (work.spend(2 * (index < 0 ? checks.length : index))) yield
      if (index < 0) continue
      if (!(yield* compiled.matches(name))) continue
      if (configs !== undefined && isHiddenFromPatterns(configs)) continue
      const position = partitionPoint(matches, (other) => other < name)
      if (matches[position] !== name) matches.splice(position, 0, name)
      if (work.spend(8 + matches.length / 256)) yield
    }
    this.#group.memory.add(-bytes)
    return matches
  }

  /** Returns checks that together allow the stored topics of a pattern and all that its subscribers may describe. */
  #distinctChecks(pattern: string): TopicVisibility[] {
    const checks = new Map<unknown, TopicVisibility>()
    for (const { pattern: subscribed, canDescribe } of this.#subscribers.values())
      if (subscribed === pattern) checks.set(canDescribe?.identity ?? canDescribe, canDescribe)
    const stored = this.resolved.get(pattern) ?? NO_TOPICS
    return [...checks.values(), (name) => hasTopicName(stored, name)]
  }

  *#authorizeAndStore(pattern: string, matches: Topics): Steps<ApiError | null> {
    const work = new WorkMeter()
    const stored = this.resolved.get(pattern) ?? NO_TOPICS
    const visibleTo = new Map<Subscriber | undefined, Topics>()
    const distinctLists = new Map<string, Topics>()
    const visibleToAny = new Set<string>()
    let isAllVisible = false
    for (const { id, metadata } of this.#group.members.values()) {
      if (work.spend()) yield
      const subscriber = this.#subscribers.get(id)
      if (metadata.subscribedTopicRegex !== pattern || visibleTo.has(subscriber)) continue
      const canDescribe =
        subscriber === undefined ? (name: string) => hasTopicName(stored, name) : subscriber.canDescribe
      if (canDescribe === undefined) {
        visibleTo.set(subscriber, matches)
        isAllVisible = true
        continue
      }
      const visible: string[] = []
      for (const name of matches) {
        if (work.spend(4)) yield
        if (!canDescribe(name)) continue
        visible.push(name)
        visibleToAny.add(name)
      }
      visibleTo.set(
        subscriber,
        getOrCreate(distinctLists, visible.join(), () => visible),
      )
    }
    return this.#store(
      pattern,
      isAllVisible ? matches : matches.filter((name) => visibleToAny.has(name)),
      visibleTo,
    )
  }

  /** Stores a resolution, and raises the group epoch if the topics of any member have changed. */
  #store(pattern: string, topics: Topics, visibleTo: ReadonlyMap<unknown, Topics>): ApiError | null {
    if (!this.#memberCounts.has(pattern)) return null
    const group = this.#group
    const decision = this.#decision!
    const stored = this.resolved.get(pattern)
    const subscribers = [...this.#subscribers.values()].filter(
      (one) => one.pattern === pattern && visibleTo.has(one),
    )
    const growthBytes = sumBy(
      subscribers,
      (one) => subscriberBytes(visibleTo.get(one)!, topics) - one.chargedBytes,
    )
    let isChanged = !isSameList(stored ?? NO_TOPICS, topics)
    const error =
      checkTopicNames(topics) ?? group.checkTopicCapacity(isChanged ? topics : NO_TOPICS, growthBytes)
    if (error !== null) return error
    const record = { topics: [...topics], version: -1, timestamp: decision.context.wallMs }
    if (isChanged || stored === undefined) group.write(CONSUMER_RECORDS.pattern, pattern, record, decision)
    for (const subscriber of subscribers) {
      const previous = subscriber.topics
      this.#setTopics(subscriber, visibleTo.get(subscriber)!)
      isChanged ||= !isSameList(previous, subscriber.topics)
    }
    // A subscriber that this resolution missed still has the previous topics.
    this.#hasNewSubscriber ||= isChanged && subscribers.length < this.#memberCounts.get(pattern)!
    if (isChanged) group.raiseEpoch(decision)
    return null
  }
}

function subscriberBytes(topics: Topics, all: Topics): number {
  return SUBSCRIBER_BYTES + (topics.length === all.length ? 0 : topics.length * POINTER_BYTES)
}

/** Returns INVALID_REGULAR_EXPRESSION with the reason that `compilePattern` gave. */
export function invalidPattern(reason: string): ApiError {
  return apiError(
    'INVALID_REGULAR_EXPRESSION',
    `SubscribedTopicRegex is not a valid RE2 regular expression: ${reason}.`,
  )
}
