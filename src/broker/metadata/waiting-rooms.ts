import { delayTopicRights, fencedTargetError } from '../../base/service-rights.ts'
import { delayedTargetOf, requiresFence } from '../options/topic-config.ts'
import { isReservedTopic } from './internal-topics.ts'
import type { MetadataImage } from './metadata-image.ts'
import { topicNameFault } from './topic-name.ts'

/** The targets of waiting rooms (`delayed.target`) as they are behind the items of one command that are decided already. */
export class WaitingRooms {
  readonly #image: MetadataImage
  readonly #decided = new Map<string, string | null>()

  constructor(image: MetadataImage) {
    this.#image = image
  }

  /** Why a topic with these configs can't deliver to its target, or null: then it is taken note of. To be asked last: the item counts then. */
  fault(name: string, configs: ReadonlyMap<string, string>): string | null {
    const target = delayedTargetOf(configs)
    const fault = target === null ? null : this.#targetFault(name, target)
    if (fault === null) this.#decided.set(name, target)
    return fault
  }

  #targetFault(name: string, target: string): string | null {
    const fault = topicNameFault(target)
    if (fault !== null) return `delayed.target: ${fault}`
    if (isReservedTopic(target))
      return `delayed.target cannot be ${target}: only brokers can write to that internal topic`
    // An unchanged target is accepted, so that the other configs of a paused delay topic can be changed.
    const fenced =
      target === this.#targetOf(name)
        ? null
        : fencedTargetError(delayTopicRights(name, target), this.#requiresFence)
    if (fenced !== null) return `delayed.target: ${fenced}`
    const way = [name]
    for (let next: string | null = target; next !== null; next = this.#targetOf(next)) {
      // The client may not be allowed to describe the topics after the target.
      if (next === name || next === target) way.push(next)
      else way[2] = '...'
      if (next === name)
        return `delayed.target would create a delivery loop between topics: ${way.join(' -> ')}`
    }
    return null
  }

  readonly #requiresFence = (name: string): boolean => {
    const topic = this.#image.topics.get(name)
    return topic !== undefined && requiresFence(topic.configs)
  }

  #targetOf(name: string): string | null {
    const decided = this.#decided.get(name)
    return decided === undefined
      ? delayedTargetOf(this.#image.topics.get(name)?.configs ?? new Map())
      : decided
  }
}
