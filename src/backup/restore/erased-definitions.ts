import { rethrowAssertion } from '../../base/assert.ts'
import { groupBy } from '../../base/collections.ts'
import { serviceTopic } from '../../broker/metadata/internal-topics.ts'
import { type Erasure, KEY_HASH_BYTES, type KeyErasure } from '../../model/broker/erasure.ts'
import { batchBytes } from '../../protocol/record-batch.ts'
import type { KeyedDefinition, KeyedDefinitionReader } from '../../state-machine/service/keyed-definitions.ts'
import { hashKeys } from '../../storage/erasure/erasure-filter.ts'
import type { Log } from '../../storage/log/log.ts'

const HASH_LENGTH = (KEY_HASH_BYTES * 4) / 3

/** A restored definition, such as a schedule, that writes records with an erased key. It omits the key. */
export interface ErasedDefinition {
  readonly name: string
  readonly topic: string
  /** The ID of a request that covers the key in the topic. */
  readonly erasure: string
}

/**
 * Finds the definitions in a service's restored logs whose topic and record key an erasure request covers. Resolves to
 * null if a log cannot be decoded, which must not fail the restore of everything else.
 */
export async function findErasedDefinitions(
  reader: KeyedDefinitionReader,
  logs: readonly Log[],
  erasures: readonly Erasure[],
): Promise<ErasedDefinition[] | null> {
  const keyed = erasures.filter((erasure) => erasure.kind === 'keys')
  const found: ErasedDefinition[] = []
  if (keyed.length === 0) return found
  for (const log of logs.filter(({ topic }) => topic === serviceTopic(reader.service))) {
    const replay = reader.createReplay()
    try {
      await log.forEachBatchFrom(log.startOffset, (buffer, position) =>
        replay.apply(buffer.subarray(position, position + batchBytes(buffer, position))),
      )
      for (const match of matchKeys([...replay.definitions()], keyed)) found.push(match)
    } catch (error) {
      rethrowAssertion(error)
      return null
    }
  }
  return found.sort((a, b) => (a.name < b.name ? -1 : 1))
}

function matchKeys(definitions: readonly KeyedDefinition[], erasures: readonly KeyErasure[]) {
  const found = new Map<string, ErasedDefinition>()
  for (const [salt, requests] of groupBy(erasures, ({ salt }) => salt)) {
    const byHash = groupBy(definitions, ({ key }) => hashKeys(salt, [key]))
    for (const { id, hashes, topics } of requests)
      for (let at = 0; at < hashes.length; at += HASH_LENGTH)
        // A definition refers to its topic by name, so it also writes to a topic that was created again.
        for (const { name, topic } of byHash.get(hashes.slice(at, at + HASH_LENGTH)) ?? [])
          if (!found.has(name) && topics.some((covered) => covered.name === topic))
            found.set(name, { name, topic, erasure: id })
  }
  return found.values()
}
