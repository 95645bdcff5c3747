/** A PEM block without headers. Those of an old encrypted key contain spaces, and must stay as they are. */
const BLOCK = /(-----BEGIN [A-Z0-9 ]+-----)([A-Za-z0-9+/=\s]+)(-----END [A-Z0-9 ]+-----)/g

/**
 * Restores the line breaks that OpenSSL needs in PEM text. Kafka accepts any white space or none, and documents inline
 * values whose lines are joined with spaces (KIP-651). A block that has its line breaks stays unchanged.
 */
export function withPemLineBreaks(text: string): string {
  return text.replace(BLOCK, (block, begin: string, body: string, end: string) => {
    if (body.includes('\n') && !body.includes(' ')) return block
    return `\n${begin}\n${body.replace(/\s/g, '').replace(/.{1,64}/g, '$&\n')}${end}\n`
  })
}
