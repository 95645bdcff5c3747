/** Quotes an argument for a POSIX shell if it contains special characters. */
export function shellQuote(text: string): string {
  return /^[\w.:@%+=,/-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`
}
