/** The length from which `packStrings` replaces a string. */
export const LONG_LENGTH_MIN = 64 * 1024
/** Stands for the same string as the previous Buffer. Celery stores and publishes a result in one transaction. */
const REPEAT = Buffer.alloc(0)

/**
 * Replaces the long byte strings in a command or reply by Buffers. MessagePack would encode them in UTF-8, which is
 * slow and doubles binary data. The receiver calls `unpackStrings`, which a broker below release level 2 does not.
 */
export function packStrings<Message>(message: Message): Message {
  let previous = ''
  return mapLeaves(message, (leaf) => {
    if (typeof leaf !== 'string' || leaf.length < LONG_LENGTH_MIN) return leaf
    if (leaf === previous) return REPEAT
    previous = leaf
    return Buffer.from(leaf, 'latin1')
  })
}

/** Reverses `packStrings`. */
export function unpackStrings<Message>(message: Message): Message {
  let previous = ''
  return mapLeaves(message, (leaf) => {
    if (!Buffer.isBuffer(leaf)) return leaf
    if (leaf.length > 0) previous = leaf.latin1Slice(0, leaf.length)
    return previous
  })
}

/** Copies only the arrays and objects in which a leaf changes. */
function mapLeaves<Tree>(tree: Tree, convert: (leaf: unknown) => unknown): Tree {
  if (typeof tree !== 'object' || tree === null || tree instanceof Uint8Array) return convert(tree) as Tree
  const items: unknown[] = Array.isArray(tree) ? tree : Object.values(tree)
  let copy: unknown[] | undefined
  for (let index = 0; index < items.length; index++) {
    const item = mapLeaves(items[index], convert)
    if (item === items[index]) continue
    copy ??= [...items]
    copy[index] = item
  }
  if (copy === undefined || Array.isArray(tree)) return (copy ?? tree) as Tree
  return Object.fromEntries(Object.keys(tree).map((key, index) => [key, copy[index]])) as Tree
}
