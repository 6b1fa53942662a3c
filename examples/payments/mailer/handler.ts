// Writes to customers. A real mailer would call an email service instead of the logger.

import type { Context } from "./kn-lambda.cjs";

interface Notice {
  id: string;
  email: string;
  amount: string;
}

export function handler({ id, email, amount }: Notice, context: Context): void {
  const recipient = process.env.REDIRECT_MAIL_TO ?? email;
  const text = context.event.type === "invoice.overdue" ? `Please pay ${amount} for ${id}.` : `We received ${amount} for ${id}.`;
  context.logger.info(`mail to ${recipient}: ${text}`);
}
