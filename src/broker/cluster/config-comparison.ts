import { createHash, pbkdf2Sync } from 'node:crypto'
import { assert } from '../../base/assert.ts'
import { groupBy } from '../../base/collections.ts'
import { canonicalText, type OptionDefinition } from '../../base/options.ts'
import { anyValue, boundedString, listOf, tupleOf } from '../../base/peer-schemas.ts'
import { SCRAM_ITERATIONS_MIN } from '../../protocol/scram/keys.ts'
import { unfencedBrokers } from '../metadata/broker-image.ts'
import type { MetadataImage } from '../metadata/metadata-image.ts'
import { brokerOptions } from '../options/broker-option-table.ts'
import type { BrokerOptions } from '../options/broker-options.ts'
import { brokerOptionDefinitionOf } from '../options/listener-options.ts'
import { type PeerNetwork, tryRequest } from '../peers/peer-network.ts'

const DIGESTS_REQUEST = 'config-digests'
const DIGESTS_REQUEST_MS_MAX = 1_000
const DIGEST_BYTES = 32
const isDigestList = listOf(tupleOf(boundedString(300), boundedString(2 * DIGEST_BYTES)), 2_000)

/** The hash of each config that brokers must share, by name. A config with its default value is omitted. */
type Digests = ReadonlyMap<string, string>
type Image = Pick<MetadataImage, 'clusterId' | 'dynamicConfigs'>

/** A config that does not have the same effective value on all brokers. It has no value and no hash of one. */
export interface ConfigDifference {
  readonly name: string
  /** The brokers that have the same value, for each value. */
  readonly groups: readonly { readonly isDefault: boolean; readonly brokerIds: readonly number[] }[]
}

/** The result of comparing the configs of the running brokers. */
export interface ConfigComparison {
  readonly differences: readonly ConfigDifference[]
  /** The brokers that did not respond, and so may differ too. */
  readonly uncheckedIds: readonly number[]
}

/** Hashes the effective value of each config that must be the same on all brokers, including `listener.name.*`. */
export function configDigests(options: BrokerOptions, { clusterId, dynamicConfigs }: Image): Digests {
  const digests = new Map<string, string>()
  // A later entry replaces an earlier one, which gives the precedence of `resolveBrokerOption`.
  for (const [name, text] of new Map([
    ...options.configured,
    ...dynamicConfigs.cluster,
    ...dynamicConfigs.broker,
  ])) {
    const definition = brokerOptionDefinitionOf(name)
    if (definition === null) continue
    const shared = sharedPartOf(definition, text)
    // A listener's override differs from an absent one even if it restates the default.
    const unset = Object.hasOwn(brokerOptions, name) ? sharedPartOf(definition, definition.default) : null
    if (shared === null || shared === unset) continue
    // Only brokers receive the hashes. That of a secret is as hard to reverse as the users' keys, which they have too.
    const digest =
      definition.type === 'password'
        ? pbkdf2Sync(shared, clusterId + name, SCRAM_ITERATIONS_MIN, DIGEST_BYTES, 'sha256')
        : createHash('sha256').update(shared).digest()
    digests.set(name, digest.toString('hex'))
  }
  return digests
}

function sharedPartOf(definition: OptionDefinition, text: string | null): string | null {
  if (text === null || definition.ignoredReason !== undefined) return null
  const canonical = canonicalText(definition, text)
  if (definition.sharedPart !== undefined) return definition.sharedPart(canonical)
  return definition.scope === 'broker' ? null : canonical
}

/** Compares the configs of brokers, given by broker ID. Null stands for a broker that did not respond. */
export function compareDigests(digestsById: ReadonlyMap<number, Digests | null>): ConfigComparison {
  const ids = [...digestsById.keys()].sort((a, b) => a - b)
  const checkedIds = ids.filter((id) => digestsById.get(id) !== null)
  const names = new Set(checkedIds.flatMap((id) => [...digestsById.get(id)!.keys()]))
  const differences = [...names].sort().flatMap((name) => {
    const byDigest = groupBy(checkedIds, (id) => digestsById.get(id)!.get(name))
    const groups = [...byDigest].map(([digest, brokerIds]) => ({
      isDefault: digest === undefined,
      brokerIds,
    }))
    assert(
      groups.some(({ isDefault }) => !isDefault),
      'a compared config must be set on some broker',
    )
    return groups.length > 1 ? [{ name, groups }] : []
  })
  return { differences, uncheckedIds: ids.filter((id) => digestsById.get(id) === null) }
}

/**
 * Serves this broker's config hashes to the other brokers (ADR 138). Returns a function that compares the configs of
 * all brokers except those that are known to be down.
 */
export function serveConfigComparison(
  options: BrokerOptions,
  metadata: { readonly image: MetadataImage },
  peers: PeerNetwork | null,
): () => Promise<ConfigComparison> {
  peers?.serve(DIGESTS_REQUEST, anyValue, async () => [...configDigests(options, metadata.image)])
  const digestsOf = async (id: number): Promise<Digests | null> => {
    if (id === metadata.image.nodeId) return configDigests(options, metadata.image)
    const response = peers && (await tryRequest(peers, id, DIGESTS_REQUEST, null, DIGESTS_REQUEST_MS_MAX))
    return isDigestList(response) ? new Map(response) : null
  }
  return async () => {
    const requests = unfencedBrokers(metadata.image.brokers).map(
      async ({ id }) => [id, await digestsOf(id)] as const,
    )
    return compareDigests(new Map(await Promise.all(requests)))
  }
}
