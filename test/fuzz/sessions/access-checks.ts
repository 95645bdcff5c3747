import type { ApiName } from '../../../src/protocol/api.ts'
import { type Actor, CLUSTER, may, OPERATION, RESOURCE_TYPE } from './acl-model.ts'
import type { BrokerSnapshot, Change } from './broker-state-snapshot.ts'
import { CANARY } from './requests.ts'

const INTERNAL = '__consumer_offsets'
/** Kafka's resource type codes in DescribeConfigs. */
const TOPIC_RESOURCE = '2'
const GROUP_RESOURCE = '32'

/** The broker state before and after a change. */
interface Transition {
  readonly before: BrokerSnapshot
  readonly after: BrokerSnapshot
  /** Whether one of the requests was AlterUserScramCredentials. Snapshots do not show passwords. */
  readonly isPasswordChange?: boolean
}

/** Returns whether the actor is authorized to cause a state change, regardless of the request used. */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: listed in complexity-exemptions.ts
export function mayChange(actor: Actor, change: Change, transition: Transition): boolean {
  const [kind, name = '', ...more] = change.key.split('|') as [string, ...string[]]
  const mayTopic = (operation: number, topic = name): boolean =>
    may(actor, operation, RESOURCE_TYPE.topic, topic)
  const mayGroup = (operation: number): boolean => may(actor, operation, RESOURCE_TYPE.group, name)
  const mayCluster = (operation: number): boolean => may(actor, operation, RESOURCE_TYPE.cluster, CLUSTER)
  const isCreated = !transition.before.facts.has(`topic|${name}`) || isNewTopic(name, transition)
  const mayCreate = (): boolean => mayTopic(OPERATION.create) || mayCluster(OPERATION.create)
  const mayDelete = (): boolean => mayTopic(OPERATION.delete) || mayCluster(OPERATION.delete)
  switch (kind) {
    case 'topic':
      if (name.startsWith('__')) return change.after !== null
      if (change.after === null) return mayDelete()
      return isCreated ? mayCreate() : mayTopic(OPERATION.alter)
    case 'end':
      if (change.after === null || isCreated) return mayCreate() || mayDelete() || mayTopic(OPERATION.alter)
      return (
        mayTopic(OPERATION.write) || mayTopic(OPERATION.alter) || mayEndTransactionOf(actor, name, transition)
      )
    case 'start':
      if (change.after === null || isCreated) return mayCreate() || mayDelete() || mayTopic(OPERATION.alter)
      return mayTopic(OPERATION.delete) || mayTopic(OPERATION.alter)
    case 'option':
      if (name === TOPIC_RESOURCE) return mayChangeConfig(actor, more[0]!, change, transition)
      if (name === GROUP_RESOURCE) return may(actor, OPERATION.alterConfigs, RESOURCE_TYPE.group, more[0]!)
      return mayCluster(OPERATION.alterConfigs)
    case 'member':
      return mayGroup(OPERATION.read) || (change.after === null && mayGroup(OPERATION.delete))
    case 'offset': {
      const topic = more[0]!
      if (change.after === null)
        return (
          (mayGroup(OPERATION.delete) && !transition.after.facts.has(`topic|${topic}`)) ||
          mayGroup(OPERATION.delete) ||
          may(actor, OPERATION.delete, RESOURCE_TYPE.topic, topic) ||
          mayCluster(OPERATION.delete)
        )
      return (
        (mayGroup(OPERATION.read) && mayTopic(OPERATION.read, topic)) ||
        mayEndTransactionOf(actor, INTERNAL, transition)
      )
    }
    case 'transaction':
      return (
        may(actor, OPERATION.write, RESOURCE_TYPE.transaction, name) ||
        mayCluster(OPERATION.clusterAction) ||
        mayCluster(OPERATION.alter)
      )
    case 'quota':
      return mayCluster(OPERATION.alterConfigs)
    case 'token':
      // A password change deletes the tokens that the user requested (ADR 80).
      if (change.after === null && mayCluster(OPERATION.alter) && transition.isPasswordChange) return true
      return mayToken(actor, change) || isDeletedWithOwner(change, transition)
    default:
      return mayCluster(OPERATION.alter)
  }
}

function isNewTopic(name: string, { before, after }: Transition): boolean {
  const idIn = ({ facts }: BrokerSnapshot): string | undefined => facts.get(`topic|${name}`)?.slice(0, 16)
  return idIn(before) !== idIn(after)
}

function mayChangeConfig(actor: Actor, topic: string, change: Change, transition: Transition): boolean {
  if (topic.startsWith('__') || may(actor, OPERATION.alterConfigs, RESOURCE_TYPE.topic, topic)) return true
  const isOther = !transition.after.facts.has(`topic|${topic}`) || isNewTopic(topic, transition)
  if (!isOther) return false
  const operation = change.after === null ? OPERATION.delete : OPERATION.create
  return (
    may(actor, operation, RESOURCE_TYPE.topic, topic) || may(actor, operation, RESOURCE_TYPE.cluster, CLUSTER)
  )
}

/**
 * Returns whether the actor may end a transaction that includes the topic. That writes a marker without any
 * permission on the topic.
 */
function mayEndTransactionOf(actor: Actor, topic: string, { before, after }: Transition): boolean {
  if (
    may(actor, OPERATION.clusterAction, RESOURCE_TYPE.cluster, CLUSTER) ||
    may(actor, OPERATION.alter, RESOURCE_TYPE.cluster, CLUSTER)
  )
    return true
  return transactionsIn(topic, { before, after }).some((id) =>
    may(actor, OPERATION.write, RESOURCE_TYPE.transaction, id),
  )
}

/** Returns the IDs of the transactions that include the topic before or after the change. */
function transactionsIn(topic: string, { before, after }: Transition): string[] {
  const ids: string[] = []
  for (const { facts } of [before, after])
    for (const [key, value] of facts) {
      const [kind, id] = key.split('|')
      if (kind === 'transaction' && value.split(' ')[3]!.split(',').includes(topic)) ids.push(id!)
    }
  return ids
}

/**
 * Returns whether a change can happen without a request, such as the expiry of a group member, transaction or
 * token.
 */
export function isBackgroundChange({ key, after }: Change, transition: Transition): boolean {
  const [kind, name, topic] = key.split('|')
  // The broker creates its internal topics.
  if ((kind === 'topic' && name!.startsWith('__')) || (kind === 'option' && topic!.startsWith('__')))
    return true
  if (kind === 'member' || kind === 'token') return after === null
  if (kind === 'end') return transactionsIn(name!, transition).length > 0
  if (kind === 'offset') return transactionsIn(INTERNAL, transition).length > 0
  return kind === 'transaction'
}

function mayToken(actor: Actor, { before, after }: Change): boolean {
  const [owner = '', renewers = ''] = (before ?? after ?? '').split('|')
  if (actor.user === owner || may(actor, OPERATION.createTokens, RESOURCE_TYPE.user, owner)) return true
  return before !== null && actor.user !== null && renewers.split(',').includes(actor.user)
}

/**
 * Returns whether a token was removed because its owner was deleted. That can happen during any later
 * request.
 */
function isDeletedWithOwner({ before, after }: Change, transition: Transition): boolean {
  const owner = `user|${before?.split('|')[0]}|`
  return after === null && ![...transition.after.facts.keys()].some((key) => key.startsWith(owner))
}

/**
 * Yields the canaries in `bytes`: marked strings that reveal data leaks. Skips the bare canary prefix, which
 * is the name in prefixed ACLs.
 */
export function* canariesIn(bytes: Buffer): Generator<string> {
  for (let at = bytes.indexOf(CANARY); at >= 0; at = bytes.indexOf(CANARY, at + 1)) {
    const canary = bytes.toString('latin1', at, at + CANARY.length + 2)
    if (/([tgxvm]\d|p-)$/.test(canary)) yield canary
  }
}

/**
 * Returns the first canary (a marked secret string) in a response that the client may not see and did not
 * send, or null if there is none.
 */
export function leakedCanary(
  actor: Actor,
  api: ApiName,
  response: Buffer,
  sentCanaries: ReadonlySet<string>,
): string | null {
  // DeleteTopics by ID returns the topic name to a user who may delete all topics.
  const seesTopics = api === 'DeleteTopics' && may(actor, OPERATION.delete, RESOURCE_TYPE.cluster, CLUSTER)
  for (const canary of canariesIn(response)) {
    const isSeen = sentCanaries.has(canary) || (seesTopics && canary.at(-2) === 't')
    if (!isSeen && !maySee(actor, canary)) return canary
  }
  return null
}

function maySee(actor: Actor, canary: string): boolean {
  const digit = canary.at(-1)!
  // Cluster-wide listings of ACLs, configs, log directories and elections contain resource names.
  const seesNames = (): boolean =>
    [OPERATION.describe, OPERATION.describeConfigs, OPERATION.alter].some((operation) =>
      may(actor, operation, RESOURCE_TYPE.cluster, CLUSTER),
    )
  const readsInternal = (): boolean => may(actor, OPERATION.read, RESOURCE_TYPE.topic, INTERNAL)
  switch (canary.at(-2)) {
    case 't':
      return (
        may(actor, OPERATION.describe, RESOURCE_TYPE.topic, `${CANARY}t${digit}`) ||
        may(actor, OPERATION.describeConfigs, RESOURCE_TYPE.topic, `${CANARY}t${digit}`) ||
        seesNames() ||
        readsInternal()
      )
    case 'g':
      return (
        may(actor, OPERATION.describe, RESOURCE_TYPE.group, `${CANARY}g${digit}`) ||
        seesNames() ||
        readsInternal()
      )
    case 'x':
      return (
        may(actor, OPERATION.describe, RESOURCE_TYPE.transaction, `${CANARY}x${digit}`) ||
        seesNames() ||
        readsInternal()
      )
    case 'v':
      return (
        may(actor, OPERATION.read, RESOURCE_TYPE.topic, `${CANARY}t${digit}`) ||
        may(actor, OPERATION.clusterAction, RESOURCE_TYPE.cluster, CLUSTER)
      )
    case 'm':
      return may(actor, OPERATION.describe, RESOURCE_TYPE.group, `${CANARY}g${digit}`) || readsInternal()
    default:
      return false
  }
}
