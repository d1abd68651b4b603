//! Several transfers in one system call, through io_uring: [`Ring`]. Nothing is in flight between calls.

use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd;

use io_uring::types::Fd;
use io_uring::{IoUring, opcode, squeue};
use slab::Slab;

use super::transfer::{Kind, Transfer};

/// Maximum length of a transfer in bytes: its result is an i32.
const TRANSFER_BYTES_MAX: usize = 1 << 30;

pub(super) struct Ring(IoUring);

impl Ring {
    pub(super) fn new(entries: u32) -> io::Result<Ring> {
        IoUring::builder().setup_submit_all().build(entries).map(Ring)
    }

    /// Performs the transfers with the given keys, which must differ. Those beyond the size of the ring get no result.
    ///
    /// # Errors
    /// The kernel refuses the submission. The transfers without a result were never started.
    pub(super) fn perform(
        mut self,
        transfers: &mut Slab<Transfer>,
        keys: &[usize],
    ) -> io::Result<Ring> {
        let mut left = 0;
        for &key in keys {
            let entry = entry(&mut transfers[key]).user_data(key as u64);
            // SAFETY: The transfer owns its socket and its buffer, and stays borrowed until this function returns. By then
            // the entry has completed, or the ring is dropped without the kernel having seen it.
            left += usize::from(unsafe { self.0.submission().push(&entry) }.is_ok());
        }
        while left > 0 {
            let entered = self.0.submit_and_wait(left);
            for done in self.0.completion() {
                let transfer = &mut transfers[done.user_data() as usize];
                let result = usize::try_from(done.result())
                    .map_err(|_| io::Error::from_raw_os_error(-done.result()));
                if let (Kind::Read, Ok(bytes)) = (transfer.kind, &result) {
                    // SAFETY: The kernel has written this many bytes to the spare capacity.
                    unsafe { transfer.buffer.set_len(transfer.buffer.len() + bytes) };
                }
                transfer.complete(result);
                left -= 1;
            }
            let in_flight = left - self.0.submission().len();
            match entered {
                Err(error) if error.kind() != ErrorKind::Interrupted && in_flight == 0 => {
                    return Err(error);
                }
                _ => {}
            }
        }
        Ok(self)
    }
}

/// Describes a transfer to the kernel. With `MSG_DONTWAIT` it completes during its submission.
fn entry(Transfer { socket, kind, buffer, .. }: &mut Transfer) -> squeue::Entry {
    let (socket, len) =
        (Fd(socket.as_raw_fd()), |bytes: usize| bytes.min(TRANSFER_BYTES_MAX) as u32);
    match kind {
        Kind::Read => {
            let room = buffer.spare_capacity_mut();
            opcode::Recv::new(socket, room.as_mut_ptr().cast(), len(room.len()))
                .flags(libc::MSG_DONTWAIT)
                .build()
        }
        Kind::Write => opcode::Send::new(socket, buffer.as_ptr(), len(buffer.len()))
            .flags(libc::MSG_DONTWAIT | libc::MSG_NOSIGNAL)
            .build(),
    }
}
