import { tryOrNull } from './errors.ts'

/**
 * Returns a URL's decoded user and password, and their token for basic authentication, or null if it has neither.
 * As in Svix, a `%` that starts no escape is literal, and text that does not decode to UTF-8 stays encoded.
 */
export function loginOf(url: URL): Record<'user' | 'password' | 'token', string> | null {
  if (url.username === '' && url.password === '') return null
  const decode = (text: string) =>
    tryOrNull(() => decodeURIComponent(text.replace(/%(?![\da-f]{2})/gi, '%25'))) ?? text
  const user = decode(url.username)
  const password = decode(url.password)
  return { user, password, token: Buffer.from(`${user}:${password}`).toString('base64') }
}
