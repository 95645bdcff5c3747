import { delayTopicPermissions, fencedTargetError } from '../../security/model/service-permissions.ts'
import { delayedTargetOf, requiresFence } from '../options/topic-config.ts'
import { isReservedTopic } from './internal-topics.ts'
import type { MetadataImage } from './metadata-image.ts'
import { validateTopicName } from './topic-name.ts'

/**
 * Validates the `delayed.target` config of delay topics within one metadata command, taking the command's
 * earlier items into account.
 */
export class DelayTargetValidator {
  readonly #image: MetadataImage
  readonly #acceptedTargets = new Map<string, string | null>()

  constructor(image: MetadataImage) {
    this.#image = image
  }

  /**
   * Returns an error message if the topic's `delayed.target` is invalid. Otherwise records the target and
   * returns null. Must be an item's last check, because later items see the recorded target.
   */
  validateAndRecord(name: string, configs: ReadonlyMap<string, string>): string | null {
    const target = delayedTargetOf(configs)
    const error = target === null ? null : this.#validateTarget(name, target)
    if (error === null) this.#acceptedTargets.set(name, target)
    return error
  }

  #validateTarget(name: string, target: string): string | null {
    const error = validateTopicName(target)
    if (error !== null) return `delayed.target: ${error}`
    if (isReservedTopic(target))
      return `delayed.target cannot be ${target}: only brokers can write to that internal topic`
    // An unchanged target is accepted, so that the other configs of a paused delay topic can be changed.
    const fenceError =
      target === this.#targetOf(name)
        ? null
        : fencedTargetError(delayTopicPermissions(name, target), this.#requiresFence)
    if (fenceError !== null) return `delayed.target: ${fenceError}`
    const path = [name]
    for (let next: string | null = target; next !== null; next = this.#targetOf(next)) {
      // The client may not be allowed to describe the topics after the target.
      if (next === name || next === target) path.push(next)
      else path[2] = '...'
      if (next === name)
        return `delayed.target would create a delivery loop between topics: ${path.join(' -> ')}`
    }
    return null
  }

  readonly #requiresFence = (name: string): boolean => {
    const topic = this.#image.topics.get(name)
    return topic !== undefined && requiresFence(topic.configs)
  }

  #targetOf(name: string): string | null {
    const accepted = this.#acceptedTargets.get(name)
    return accepted === undefined
      ? delayedTargetOf(this.#image.topics.get(name)?.configs ?? new Map())
      : accepted
  }
}
