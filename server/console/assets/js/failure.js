// The errors that the console shows.

/** A Failure is a refused request or an error reply. */
export class Failure extends Error {
  /** @type {number | undefined} */
  status; // of a refused request

  /**
   * @param {string} message
   * @param {'denied' | 'offline' | 'canceled' | 'error'} kind
   */
  constructor(message, kind = message.startsWith('NOPERM') ? 'denied' : 'error') {
    super(message);
    this.kind = kind;
  }
}

/**
 * toFailure returns anything that was thrown as a Failure.
 * @type {(error: unknown) => Failure}
 */
export function toFailure(error) {
  return error instanceof Failure ? error : new Failure(error instanceof Error ? error.message : String(error), 'error');
}
