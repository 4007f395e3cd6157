//! The stress tests, in one program that is linked only once.

mod crash_points;
mod floods;
mod full_disk;
mod io_faults;
mod kill;
mod power;
