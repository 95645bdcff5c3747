import { SOURCE_OPTIONS } from '../../extensions/service-topics-and-configs.ts'
import { sourceValueOf } from '../options/service-topic-configs.ts'
import { requiresFence } from '../options/topic-config.ts'
import { isReservedTopic } from './internal-topics.ts'
import type { MetadataImage } from './metadata-image.ts'
import { validateTopicName } from './topic-name.ts'

/**
 * Returns a function that applies the services' rules to the configs of each topic in one metadata command,
 * and returns an error message or null. It must be a topic's last check, because later topics of the command
 * see the configs that it has accepted.
 */
export function sourceOptionValidator(image: MetadataImage) {
  const accepted = new Map<string, ReadonlyMap<string, string>>()
  const stored = (topic: string) => image.topics.get(topic)?.configs ?? new Map<string, string>()
  return (name: string, configs: ReadonlyMap<string, string>): string | null => {
    for (const option of SOURCE_OPTIONS) {
      const value = sourceValueOf(option, configs)
      if (value === undefined || option.validate === undefined) continue
      const error = option.validate(name, value, {
        currentValue: (topic) => sourceValueOf(option, accepted.get(topic) ?? stored(topic)),
        validateName: validateTopicName,
        isReserved: isReservedTopic,
        requiresFence: (topic) => requiresFence(stored(topic)),
      })
      if (error !== null) return error
    }
    accepted.set(name, configs)
    return null
  }
}
