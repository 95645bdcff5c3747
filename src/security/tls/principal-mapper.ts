import { TlsError } from './tls-options.ts'

/** Matches `DEFAULT` or `RULE:pattern/replacement/[LU]`. A backslash escapes a slash. */
const RULE_SYNTAX = /\s*(?:(DEFAULT)|RULE:((?:\\.|[^\\/])*)\/((?:\\.|[^\\/])*)\/([LU]?))\s*(?:,|$)/y

interface Rule {
  /** The pattern to match, or null for the DEFAULT rule, which accepts any name unchanged. */
  readonly pattern: RegExp | null
  readonly replacement: string
  readonly caseFlag: string
}

/**
 * Maps a certificate's distinguished name to a user name, according to `ssl.principal.mapping.rules`
 * (KIP-371).
 */
export class PrincipalMapper {
  readonly #rules: readonly Rule[]

  /**
   * Parses the value of `ssl.principal.mapping.rules`.
   * @throws TlsError if the rules cannot be parsed
   */
  constructor(text: string) {
    const rules: Rule[] = []
    RULE_SYNTAX.lastIndex = 0
    while (RULE_SYNTAX.lastIndex < text.length) {
      const position = RULE_SYNTAX.lastIndex
      const match = RULE_SYNTAX.exec(text)
      if (match === null)
        throw new TlsError(
          `ssl.principal.mapping.rules: cannot parse "${text.slice(position)}"; expected DEFAULT or RULE:pattern/replacement/ with an optional L or U suffix`,
        )
      const [, defaultKeyword, pattern = '', replacement = '', caseFlag = ''] = match
      rules.push({
        pattern: defaultKeyword === undefined ? compilePattern(pattern) : null,
        replacement: replacement.replaceAll('\\/', '/'),
        caseFlag,
      })
    }
    this.#rules = rules
  }

  /**
   * Returns the user name from the first rule that matches the entire distinguished name, or null if no rule
   * matches or the name would be empty.
   */
  userOf(distinguishedName: string): string | null {
    for (const { pattern, replacement, caseFlag } of this.#rules) {
      if (pattern === null) return distinguishedName || null
      if (!pattern.test(distinguishedName)) continue
      const user = distinguishedName.replace(pattern, replacement)
      if (user === '') return null
      if (caseFlag === 'L') return user.toLowerCase()
      return caseFlag === 'U' ? user.toUpperCase() : user
    }
    return null
  }
}

function compilePattern(text: string): RegExp {
  try {
    return new RegExp(`^(?:${text.replaceAll('\\/', '/')})$`)
  } catch (error) {
    throw new TlsError(`ssl.principal.mapping.rules: ${(error as Error).message}`)
  }
}

/**
 * Returns a certificate's distinguished name in the RFC 2253 format that Java and Kafka use. If the subject is
 * empty (RFC 5280, section 4.1.2.6), returns an alternative name with its type, such as
 * `URI:spiffe://example.org/app`: the first URI, or else the first DNS name, email or IP address. Returns '' if the
 * certificate has no such name.
 */
export function certificateNameOf({
  subject,
  subjectAltName,
}: Partial<Record<'subject' | 'subjectAltName', string | undefined>>): string {
  // Node.js lists the components in reverse order, one per line.
  if (subject) return subject.split('\n').reverse().join(',').replaceAll(' + ', '+')
  // Node.js escapes the commas within a name.
  const names = subjectAltName?.split(', ') ?? []
  return (
    names.find((name) => name.startsWith('URI:')) ??
    names.find((name) => /^(DNS|email|IP Address):/.test(name)) ??
    ''
  )
}
