/**
 * The maximum length of a topic name, which must fit in a directory name together with a partition suffix.
 */
export const TOPIC_NAME_LENGTH_MAX = 249

/** Returns an error message if `name` is not a legal topic name, otherwise null. */
export function validateTopicName(name: string): string | null {
  if (name === '') return 'Topic name is invalid: it is empty'
  if (name === '.' || name === '..') return `Topic name is invalid: it may not be '${name}'`
  if (name.length > TOPIC_NAME_LENGTH_MAX)
    return `Topic name is invalid: it has ${name.length} characters, at most ${TOPIC_NAME_LENGTH_MAX} are allowed`
  if (!/^[a-zA-Z0-9._-]+$/.test(name))
    return `Topic name is invalid: '${name}' has characters other than ASCII letters, digits, '.', '_' and '-'`
  return null
}

/**
 * Returns the key under which topic names collide. Topics with the same key cannot coexist, because metric
 * names do not distinguish '.' from '_'. Set `ignoresCase` if the topics are stored on a case-insensitive file
 * system, on which they would share a directory.
 */
export function collisionKey(name: string, ignoresCase = false): string {
  return (ignoresCase ? name.toLowerCase() : name).replaceAll('.', '_')
}
