import { TlsError } from './tls-options.ts'

/** RULE:pattern/replacement/[LU], where a backslash lets a slash be part of the text; and DEFAULT. */
const RULE = /\s*(?:(DEFAULT)|RULE:((?:\\.|[^\\/])*)\/((?:\\.|[^\\/])*)\/([LU]?))\s*(?:,|$)/y

interface Rule {
  /** null: any name, which stays as it is. */
  readonly pattern: RegExp | null
  readonly replacement: string
  readonly letters: string
}

/** The rules by which the name in a certificate becomes the name of a user: `ssl.principal.mapping.rules` (KIP-371). */
export class PrincipalRules {
  readonly #rules: readonly Rule[]

  /** @throws TlsError */
  constructor(text: string) {
    const rules: Rule[] = []
    RULE.lastIndex = 0
    while (RULE.lastIndex < text.length) {
      const position = RULE.lastIndex
      const match = RULE.exec(text)
      if (match === null)
        throw new TlsError(
          `ssl.principal.mapping.rules: cannot parse "${text.slice(position)}"; expected DEFAULT or RULE:pattern/replacement/ with an optional L or U suffix`,
        )
      const [, byDefault, pattern = '', replacement = '', letters = ''] = match
      rules.push({
        pattern: byDefault === undefined ? patternOf(pattern) : null,
        replacement: replacement.replaceAll('\\/', '/'),
        letters,
      })
    }
    this.#rules = rules
  }

  /** The user of a distinguished name: the first rule that fits all of it counts. null: none fits. */
  userOf(distinguishedName: string): string | null {
    for (const { pattern, replacement, letters } of this.#rules) {
      if (pattern === null) return distinguishedName
      if (!pattern.test(distinguishedName)) continue
      const user = distinguishedName.replace(pattern, replacement)
      if (letters === 'L') return user.toLowerCase()
      return letters === 'U' ? user.toUpperCase() : user
    }
    return null
  }
}

function patternOf(text: string): RegExp {
  try {
    return new RegExp(`^(?:${text.replaceAll('\\/', '/')})$`)
  } catch (error) {
    throw new TlsError(`ssl.principal.mapping.rules: ${(error as Error).message}`)
  }
}

/**
 * The distinguished name as Java and so Kafka's rules write it (RFC 2253): the last part first, with commas between. `lines` is the
 * subject as Node shows it, a line for each part.
 */
export function distinguishedNameOf(lines: string): string {
  return lines.split('\n').reverse().join(',').replaceAll(' + ', '+')
}
